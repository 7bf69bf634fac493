/**
 * The implementation of {@link io.mirrorctl.dlm.store.Store} on Apache ZooKeeper, and an embedded
 * server for a single host.
 */
package io.mirrorctl.dlm.zookeeper;
