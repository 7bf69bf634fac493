/**
 * Counts and times the requests of arrays and disks without locking; see {@link MeteredDevice}.
 *
 * <p>Not API: may change in any release.
 */
package io.mirrorctl.node.daemon.meter;
