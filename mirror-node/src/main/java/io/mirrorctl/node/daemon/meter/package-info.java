/** Counts and times the requests of arrays and disks without locking; see {@link MeteredDevice}. */
package io.mirrorctl.node.daemon.meter;
