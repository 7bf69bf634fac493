/**
 * Tells each resync, rebuild and check about the clients of its disks that its array cannot see.
 *
 * <p>Not API: may change in any release.
 */
@NullMarked
package io.mirrorctl.node.daemon.sync;

import org.jspecify.annotations.NullMarked;
