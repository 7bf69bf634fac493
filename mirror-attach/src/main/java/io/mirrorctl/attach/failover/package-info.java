/**
 * Runs an array's mount, services and address on this host while the host holds the array's
 * failover lease. {@code io.mirrorctl.nbd.failover} decides which host that is.
 */
@NullMarked
package io.mirrorctl.attach.failover;

import org.jspecify.annotations.NullMarked;
