# This image runs nodes, disk servers and commands; see docs/manual-setup.md. To build it from a checkout, run
# mvn package -DskipTests, and then:
#
#   docker build -f packaging/container/Dockerfile -t mirrorctl .
#
# The BASE image must provide glibc, bash and Java 25.
ARG BASE=eclipse-temurin:25-jre
FROM ${BASE}

RUN echo mirrorctl:x:10809: >> /etc/group \
 && echo mirrorctl:x:10809:10809::/var/lib/mirrorctl:/bin/bash >> /etc/passwd \
 && install -d -o mirrorctl -g mirrorctl -m 700 /var/lib/mirrorctl /run/mirrorctl /disks /secrets

COPY mirror-cli/target/lib /opt/mirrorctl/lib
COPY packaging/container/health mirror-cli/bin/mirrorctl /opt/mirrorctl/bin/
COPY mirror-cli/target/mirror-cli-*.jar /opt/mirrorctl/mirror-cli.jar

# XDG_STATE_HOME keeps the state in /var/lib/mirrorctl regardless of which user runs the container.
# The health check connects to MIRRORCTL_HTTP, so set that variable instead of "http:" in a configuration file.
# It requests /health rather than /ready, because a restart does not help a node that waits for ZooKeeper or a disk.
ENV PATH=/opt/mirrorctl/bin:$PATH \
    XDG_STATE_HOME=/var/lib \
    MIRRORCTL_SOCKET=/run/mirrorctl/node.sock \
    MIRRORCTL_HTTP=:9809

# A class data archive shortens the startup time of nodes and commands.
RUN mirrorctl archive-classes

USER mirrorctl
HEALTHCHECK --interval=10s --timeout=10s --start-period=30s CMD ["health"]
ENTRYPOINT ["mirrorctl"]
CMD ["--help"]
