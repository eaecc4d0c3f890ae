# Every task of this repository. `make` alone lists them.

SWIFT ?= swift
BUILD = scripts/swift-build
# The folder of the optimized build. In another one than that of the tests, both can be built at the same time.
OPTIMIZED ?= .build
BUILD_OPTIMIZED = $(BUILD) release --scratch-path $(OPTIMIZED)
TEST = scripts/run-tests
# Gives the tests the program of the last release.
WITH_RELEASED = program=$$(scripts/released-program $(RELEASED)) && env $${program:+"DECREE_RELEASED=$$program"}
DEMO ?=
# For `make install` and `make uninstall`.
PREFIX ?= /usr/local
DESTDIR ?=
# The commit of the last release: docs/internals/versions.md.
RELEASED ?= f5c6db21
# For `make second-opinion`, `make test-damage`, `make test-past` and `make soak`. It is fresh, unless DECREE_SEED names one.
SEED := $(or $(DECREE_SEED),$(shell od -An -N4 -tu4 /dev/urandom | tr -d ' '))
# For `make test-past`.
HISTORIES ?= 30
# For `make second-opinion`, `make simulate` and `make fuzz`.
MINUTES ?= 10
# For `make test-damage`: the number of random ones.
DAMAGES ?= 10
# For `make test-sqlite`.
SQLITES ?=
SQLITE_TESTS = \.(FileLayer|WriteOrder|PageSum|LogIndex|MixedFiles|Recovery|Ledger|View)Tests/|theREADMEPrints
# For `make explore`.
SCENARIOS ?= --all
# For `make test` and `make mutants`.
ONLY ?=
# For `make bench`, `make bench-recovery` and `make bench-docs`.
BENCH ?=
# For `make bench-counts`.
COUNTS ?= check
# What Swift sources are formatted, and checked for it.
FORMATTED = Package.swift Sources Tests Benchmarks

.DEFAULT_GOAL := help
.PHONY: help build install uninstall package test-package demo test-program test test-long test-sqlite test-upgrade test-past test-damage soak second-opinion released-program simulator counter simulate fuzz explore mutants verify fix bench bench-recovery bench-docs bench-counts clean dependencies

help: ## list the tasks
	@awk -F ':.*## ' '/^[a-z-]+:.*## / { printf "  make %-14s %s\n", $$1, $$2 }' $(MAKEFILE_LIST)

build: dependencies ## build the decree program into .build/release/decree (options: DECREE_CACHE=DIR, DEBUG_INFO=dwarf)
	$(BUILD_OPTIMIZED) --product decree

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
	$(BUILD) debug --scratch-path .build/demo --product decree
	@ln -sf demo/debug/decree .build/decree
	@echo "This program is not optimized. After 'make build', the demo runs at full speed."
else
	$(BUILD) release --product decree
	@ln -sf release/decree .build/decree
endif
	@.build/decree demo $(DEMO)

test-program: dependencies
	WARNINGS_AS_ERRORS=1 $(BUILD) debug --build-tests

test: test-program ## run the quick tests of every kind (options: ONLY=LedgerTests, a pattern of names or files, also of long tests)
	@$(TEST) -- '$(value ONLY)'

# The tests of clusters mostly wait, so two of them share a core.
test-long: test-program build simulator ## run the long tests, the upgrade, and all tests of clusters, on the optimized programs
	$(WITH_RELEASED) DECREE_EXECUTABLE="$(abspath $(OPTIMIZED))/release/decree" DECREE_SIMULATOR="$(abspath $(OPTIMIZED))/release/decree-simulate" \
		$(TEST) --long --jobs $$((2 * $$(nproc)))

test-sqlite: test-program ## run the tests of the files on other versions of SQLite (options: SQLITES="folders with a libsqlite3.so.0")
	@[ -n "$(SQLITES)" ] || { echo "error: name the folders in SQLITES" >&2; exit 1; }
	@for folder in $(SQLITES); do \
		[ -e "$$folder/libsqlite3.so.0" ] || { echo "error: $$folder has no libsqlite3.so.0" >&2; exit 1; }; \
		echo "on $$(realpath "$$folder/libsqlite3.so.0"):"; \
		PATH="$(CURDIR)/scripts/system-shell:$$PATH" LD_LIBRARY_PATH="$$(realpath "$$folder")" $(TEST) -- '$(SQLITE_TESTS)' || exit 1; \
	done

test-upgrade: test-program ## upgrade a real cluster from the last release, node by node, under load
	$(WITH_RELEASED) $(TEST) ClusterTests/upgrade

test-past: test-program ## give real clusters a random history, rescue their data, and compare (options: HISTORIES=100)
	$(WITH_RELEASED) DECREE_SEED=$(SEED) DECREE_SEEDS=$(HISTORIES) $(TEST) --minutes 0 aRescueAfterAnyHistory

soak: dependencies ## run all cases of all tests, and the random checks on fresh seeds (options: MINUTES=60 for each timed one, HISTORIES, DAMAGES)
	DECREE_SOAK=1 DECREE_SEED=$(SEED) $(MAKE) -j1 --keep-going ONLY=. test test-long test-past test-damage second-opinion fuzz simulate

test-damage: test-program ## damage a running node's files in every listed way, and at random (options: DAMAGES=100, ONLY=aBadPage)
	DECREE_SEED=$(SEED) DECREE_DAMAGES=$(DAMAGES) $(TEST) --minutes 0 'ClusterTests/Damaged.*($(value ONLY))'

second-opinion: test-program ## send random commands to real nodes and to Redis, and compare (options: MINUTES=60)
	DECREE_NO_SKIPS=1 DECREE_SEED=$(SEED) DECREE_MINUTES=$(MINUTES) $(TEST) --minutes 0 ClusterTests/secondOpinion

released-program: dependencies
	@scripts/released-program $(RELEASED)

simulator: dependencies
	$(BUILD_OPTIMIZED) --product decree-simulate

simulate: simulator ## run whole clusters over simulated disks on fresh seeds (options: MINUTES=60)
	$(OPTIMIZED)/release/decree-simulate --minutes $(MINUTES)

fuzz: test-program ## feed the parsers random and changed input from fresh seeds (options: MINUTES=60)
	DECREE_FUZZ_MINUTES=$(MINUTES) $(TEST) --jobs 1 --minutes 0 FuzzTests

explore: dependencies ## try everything that can happen to small groups, in every order (options: SCENARIOS="lease handover")
	$(BUILD_OPTIMIZED) --product decree-explore
	$(OPTIMIZED)/release/decree-explore $(SCENARIOS)

mutants: dependencies ## plant known bugs in a copy, and see that each is found (options: ONLY=name)
	scripts/mutants $(ONLY)

verify: dependencies ## check formatting, layers, the tree, the docs' links and known faults, Python and the planted bugs; warnings are errors
	$(SWIFT) format lint --strict --parallel --recursive $(FORMATTED)
	scripts/check-tree
	scripts/check-docs
	scripts/check-python
	WARNINGS_AS_ERRORS=1 $(BUILD) debug --build-tests --explicit-target-dependency-import-check error
	scripts/mutants --check

fix: ## format all Swift sources in place
	$(SWIFT) format --in-place --parallel --recursive $(FORMATTED)

bench: build ## measure writes and reads beside Redis, Valkey, Kvrocks and etcd, where they are installed (5 minutes; options: BENCH="--workloads all")
	$(OPTIMIZED)/release/decree bench compare --html bench.html --json bench.json $(BENCH)

bench-recovery: build ## kill servers under load, and measure what clients see, beside the same systems (over 20 minutes; options: BENCH="--rounds 5")
	$(OPTIMIZED)/release/decree bench recovery --html bench-recovery.html --json bench-recovery.json $(BENCH)

bench-docs: build ## measure all figures and plots of README.md and docs/performance.md, and rewrite them (90 minutes; needs root, Valkey, Kvrocks and etcd)
	$(BUILD_OPTIMIZED) --product decree-overview
	$(OPTIMIZED)/release/decree-overview --program $(OPTIMIZED)/release/decree --docs . --html bench-docs.html --json bench-docs.json $(BENCH)

counter: dependencies
	$(BUILD_OPTIMIZED) --product decree-counts

bench-counts: counter ## count what a command allocates, writes and syncs, and hold it against Benchmarks/thresholds.txt (options: COUNTS=update)
	$(OPTIMIZED)/release/decree-counts $(COUNTS) Benchmarks/thresholds.txt

clean: ## remove what was built (never data: a demo's directory stays)
	$(SWIFT) package clean

dependencies: ## install the system packages that are missing (SQLite and Lua)
	@scripts/install-dependencies
