/**
 * The implementation of {@link io.mirrorctl.dlm.store.Store} on Apache ZooKeeper, and an embedded
 * server for a single host.
 *
 * <p>API: {@link ZooKeeperOptions} and {@link EmbeddedZooKeeper}. The rest may change in any
 * release.
 */
package io.mirrorctl.dlm.zookeeper;
