/**
 * Tells each resync, rebuild and check about the clients of its disks that its array cannot see.
 */
@NullMarked
package io.mirrorctl.node.daemon.sync;

import org.jspecify.annotations.NullMarked;
