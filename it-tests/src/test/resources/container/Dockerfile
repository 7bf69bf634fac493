# These helper images for the container tests are derived from the image under test.
ARG BASE
FROM ${BASE} AS nbdkit
USER root
RUN command -v nbdkit || (apt-get update && apt-get install -y --no-install-recommends nbdkit)
USER mirrorctl
ENTRYPOINT ["nbdkit", "--foreground"]
HEALTHCHECK NONE

# This image runs the ZooKeeper server from mirrorctl's class path, with the conventions of the official image.
FROM ${BASE} AS zookeeper
COPY zookeeper /usr/local/bin/
USER root
RUN install -d -m 777 /data
USER mirrorctl
ENTRYPOINT ["zookeeper"]
HEALTHCHECK NONE
