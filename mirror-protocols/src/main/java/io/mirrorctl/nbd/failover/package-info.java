/**
 * The lease that decides which host runs the services of an array (docs/protocols/failover.md). The
 * nodes keep a {@link FailoverRecord} and change it according to {@link FailoverRules}. On each
 * host, a {@link FailoverLease} directs a {@link FailoverHost}, and {@link FailoverLeases} sends
 * its heartbeats to the nodes.
 */
@NullMarked
package io.mirrorctl.nbd.failover;

import org.jspecify.annotations.NullMarked;
