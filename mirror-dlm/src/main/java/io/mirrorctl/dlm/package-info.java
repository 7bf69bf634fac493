/**
 * Distributed locks, membership and broadcasts for Java programs. {@link Locks} provides blocking
 * locks, and {@link LockManager} the complete asynchronous interface.
 */
package io.mirrorctl.dlm;
