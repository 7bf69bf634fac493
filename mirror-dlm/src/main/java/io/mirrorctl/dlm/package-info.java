/**
 * Distributed locks, membership and broadcasts for Java programs. {@link Locks} provides blocking
 * locks, and {@link LockManager} the complete asynchronous interface.
 *
 * <p>API: all.
 */
package io.mirrorctl.dlm;
