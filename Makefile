# Every task of this repository. `make` alone lists them.

SWIFT ?= swift
# An import that Package.swift does not declare is an error: the layers stay as they are drawn.
LAYERS = --explicit-target-dependency-import-check error
# With Swift's runtime inside: calls of it go straight there, which saves 7 % of a read's CPU, and a program runs where no Swift is installed.
# SwiftNIO's checks of exclusive access would take another tenth. Package.swift can turn them off only for its own targets.
RELEASE = -c release --static-swift-stdlib -Xswiftc -enforce-exclusivity=unchecked
# `dwarf` gives debuggers and profilers files and lines, and makes the program much larger. Functions have their names either way.
DEBUG_INFO ?= none
# The first demo is not optimized, which would take most of the build's time. The release configuration compiles a module in one process.
UNOPTIMIZED = -c release -Xswiftc -Onone -Xcc -O0 --scratch-path .build/demo
# Most of a clean build is BoringSSL. This compiler parses its headers once.
COMPILER = CLANG="$$(dirname "$$(readlink -f "$$(command -v $(SWIFT))")")/clang" CC="$(CURDIR)/scripts/clang-with-pch"
# All builds have the same flags, since other flags would compile everything again.
FLAGS = $(LAYERS) -debug-info-format $(DEBUG_INFO)
BUILD = $(COMPILER) $(SWIFT) build $(FLAGS)
TEST = $(COMPILER) WARNINGS_AS_ERRORS=1 $(SWIFT) test $(FLAGS)
RELEASED_PROGRAM = $(COMPILER) scripts/released-program $(RELEASED) $(FLAGS)
DEMO ?=
# For `make install` and `make uninstall`.
PREFIX ?= /usr/local
DESTDIR ?=
# Tests over real sockets and pipes run after those that compute, which would hold the threads and event loops that they wait on.
SOCKETS = 'TransportTests|SocketsTests|GatewayServerTests|DirectSenderTests|HTTPTests|DecreeTests|LineOutputTests'
# Thousands of lines follow a failure, and it may name the seed that repeats it. So the failures are printed again at the end.
FAILURES_LAST = --xunit-output .build/results.xml || { grep -hs -B1 '<failure' .build/results*.xml | cut -c1-800; exit 1; }
# The commit of the last release: docs/internals/versions.md.
RELEASED ?= 0684cbd
# For `make second-opinion`, `make test-damage`, `make test-past` and `make soak`. It is fresh, unless DECREE_SEED names one.
SEED := $(or $(DECREE_SEED),$(shell od -An -N4 -tu4 /dev/urandom | tr -d ' '))
# For `make test-past`.
HISTORIES ?= 30
# For `make second-opinion`, `make simulate` and `make fuzz`.
MINUTES ?= 10
# For `make test-damage`: the number of random ones.
DAMAGES ?= 10
# For `make explore`.
SCENARIOS ?= --all
# For `make test` and `make mutants`.
ONLY ?=
# For `make bench`, `make bench-recovery` and `make bench-docs`.
BENCH ?=
# For `make bench-counts`.
COUNTS ?= check
# What Swift sources are formatted, and checked for it.
FORMATTED = Package.swift Sources Tests Benchmarks/Package.swift Benchmarks/Counts

.DEFAULT_GOAL := help
.PHONY: help build install uninstall package test-package demo test released test-upgrade test-past test-damage soak second-opinion simulate fuzz explore mutants verify fix bench bench-recovery bench-docs bench-counts clean dependencies

help: ## list the tasks
	@awk -F ':.*## ' '/^[a-z-]+:.*## / { printf "  make %-14s %s\n", $$1, $$2 }' $(MAKEFILE_LIST)

build: dependencies ## build the decree program into .build/release/decree (options: DEBUG_INFO=dwarf)
	$(BUILD) $(RELEASE) --product decree

install: ## install the program with its manual, completions and service (options: PREFIX=/usr/local DESTDIR=/)
	@[ -x .build/release/decree ] || $(MAKE) build
	@scripts/install "$(PREFIX)" "$(DESTDIR)"

uninstall: ## remove what `make install` has installed, with the same options (never data)
	@scripts/install --remove "$(PREFIX)" "$(DESTDIR)"

package: build ## make a Debian package and a tarball, in .build/packages
	@scripts/package

test-package: ## install, run, upgrade and remove the Debian package in a fresh Debian (as root, with debootstrap)
	@scripts/test-package

demo: dependencies ## run three nodes on this machine until Ctrl-C (options: DEMO="--port 8001 --data DIR")
ifeq ($(wildcard .build/release/decree),)
	$(BUILD) $(UNOPTIMIZED) --product decree
	@ln -sf demo/release/decree .build/decree
	@echo "This program is not optimized. After 'make build', the demo runs at full speed."
else
	$(BUILD) $(RELEASE) --product decree
	@ln -sf release/decree .build/decree
endif
	@.build/decree demo $(DEMO)

test: dependencies ## build everything and run the tests (options: ONLY=WaitQueue, a pattern of names)
	@rm -f .build/results*.xml
ifdef ONLY
	$(TEST) --filter '$(ONLY)' $(FAILURES_LAST)
else
	$(TEST) --skip ClusterTests --skip $(SOCKETS) $(FAILURES_LAST)
	$(TEST) --skip-build --filter $(SOCKETS) $(FAILURES_LAST)
	$(TEST) --skip-build --filter ClusterTests $(FAILURES_LAST)
endif

released: dependencies ## build the last release for test-upgrade; on a clean machine do this first, which saves a build
	@$(RELEASED_PROGRAM) || [ $$? -eq 3 ]

test-upgrade: dependencies ## upgrade a real cluster from the last release, node by node, under load
	@program=$$($(RELEASED_PROGRAM)) || [ $$? -eq 3 ] || exit 1; \
	if [ -z "$$program" ]; then echo "skipped: no released program to upgrade from"; exit 0; fi; \
	DECREE_RELEASED=$$program $(TEST) --filter ClusterTests.upgrade

test-past: dependencies ## give real clusters a random history, rescue their data, and compare (options: HISTORIES=100)
	@program=$$($(RELEASED_PROGRAM)) || [ $$? -eq 3 ] || exit 1; \
	env $${program:+DECREE_RELEASED=$$program} DECREE_SEED=$(SEED) DECREE_SEEDS=$(HISTORIES) \
	$(TEST) --filter ClusterTests.aRescueAfterAnyHistory

soak: dependencies ## run all cases of all tests, and the random checks on fresh seeds (options: MINUTES=60 for each timed one, HISTORIES, DAMAGES)
	DECREE_SOAK=1 DECREE_SEED=$(SEED) $(MAKE) -j1 --keep-going test test-upgrade test-past test-damage second-opinion fuzz simulate

test-damage: dependencies ## damage a running node's files in every listed way, and at random (options: DAMAGES=100)
	DECREE_SEED=$(SEED) DECREE_DAMAGES=$(DAMAGES) $(TEST) --filter ClusterTests/Damaged

second-opinion: dependencies ## send random commands to real nodes and to Redis, and compare (options: MINUTES=60)
	@command -v redis-server >/dev/null || command -v redis-check-rdb >/dev/null || { echo "error: install Redis 7.0" >&2; exit 1; }
	DECREE_SEED=$(SEED) DECREE_MINUTES=$(MINUTES) $(TEST) --filter ClusterTests.secondOpinion

simulate: dependencies ## run whole clusters over simulated disks on fresh seeds (options: MINUTES=60)
	$(BUILD) $(RELEASE) --product decree-simulate
	.build/release/decree-simulate --minutes $(MINUTES)

fuzz: dependencies ## feed the parsers random and changed input from fresh seeds (options: MINUTES=60)
	DECREE_FUZZ_MINUTES=$(MINUTES) $(TEST) --no-parallel --filter FuzzTests

explore: dependencies ## try everything that can happen to small groups, in every order (options: SCENARIOS="lease handover")
	$(BUILD) $(RELEASE) --product decree-explore
	.build/release/decree-explore $(SCENARIOS)

mutants: dependencies ## plant known bugs in a copy, and see that each is found (options: ONLY=name)
	scripts/mutants $(ONLY)

verify: dependencies ## check formatting, layers, the tree, the docs' links, Python and the planted bugs; warnings are errors
	$(SWIFT) format lint --strict --parallel --recursive $(FORMATTED)
	scripts/check-tree
	scripts/check-docs
	scripts/check-python
	scripts/mutants --check
	WARNINGS_AS_ERRORS=1 $(BUILD) --build-tests

fix: ## format all Swift sources in place
	$(SWIFT) format --in-place --parallel --recursive $(FORMATTED)

bench: build ## measure writes and reads beside Redis, Valkey, Kvrocks and etcd, where they are installed (5 minutes; options: BENCH="--workloads all")
	.build/release/decree bench compare --html bench.html --json bench.json $(BENCH)

bench-recovery: build ## kill servers under load, and measure what clients see, beside the same systems (10 minutes; options: BENCH="--rounds 5")
	.build/release/decree bench recovery --html bench-recovery.html --json bench-recovery.json $(BENCH)

bench-docs: build ## measure all figures and plots of README.md and docs/performance.md, and rewrite them (10 minutes; needs Valkey, Kvrocks and etcd)
	.build/release/decree bench overview --docs . --html bench-docs.html --json bench-docs.json $(BENCH)

bench-counts: dependencies ## count what a command allocates, writes and syncs, and hold it against Benchmarks/Thresholds (options: COUNTS=update)
	cd Benchmarks && $(SWIFT) package --allow-writing-to-package-directory benchmark thresholds $(COUNTS) --no-progress

clean: ## remove what was built (never data: a demo's directory stays)
	$(SWIFT) package clean

dependencies: ## install the system packages that are missing (SQLite's headers)
	@scripts/install-dependencies
