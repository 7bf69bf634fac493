/**
 * The node's part of automatic failover (docs/protocols/failover.md): it stores the failover
 * records in ZooKeeper, observes them, and executes the requests of hosts.
 */
@NullMarked
package io.mirrorctl.node.daemon.failover;

import org.jspecify.annotations.NullMarked;
