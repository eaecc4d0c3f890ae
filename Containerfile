# An image of the decree program: podman build --format docker -t decree . (docs/installing.md says how to run it)
FROM docker.io/library/swift:6.3-bookworm AS build
RUN apt-get update -q && apt-get install -y -q --no-install-recommends liblua5.1-0-dev libsqlite3-dev make pkg-config python3
COPY . /source
WORKDIR /source
RUN make build && scripts/install /usr /installed

FROM docker.io/library/debian:bookworm-slim
# decree sql runs sqlite3, and decree import needs the authorities for rediss://.
# Group 0 may write too, for platforms that run a container as an arbitrary user of that group.
RUN apt-get update -q \
    && apt-get install -y -q --no-install-recommends ca-certificates libsqlite3-0 libstdc++6 sqlite3 \
    && rm -rf /var/lib/apt/lists/* \
    && groupadd --system --gid 999 decree \
    && useradd --system --uid 999 --gid 999 --home-dir /var/lib/decree decree \
    && install -d -o 999 -g 0 -m 775 /var/lib/decree
COPY --from=build /installed/usr/bin/decree /usr/bin/decree
COPY packaging/cluster.yaml /etc/decree/cluster.yaml
# Kubernetes can check runAsNonRoot only against a number.
USER 999:999
WORKDIR /var/lib/decree
VOLUME /var/lib/decree
ENV DECREE_DATA=/var/lib/decree/data DECREE_BIND=0.0.0.0
EXPOSE 6379
HEALTHCHECK --interval=10s --timeout=8s --start-period=5m CMD ["decree", "health", "--container"]
ENTRYPOINT ["decree"]
CMD ["serve"]
