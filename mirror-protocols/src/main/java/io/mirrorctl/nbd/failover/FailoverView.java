package io.mirrorctl.nbd.failover;

/**
 * A failover record as one node sees it. Candidates that the node knows to be silent are shown as
 * offline, even if no host is left to record that.
 *
 * @param holderSilent whether the holder's lease has run out
 */
public record FailoverView(FailoverRecord record, boolean holderSilent) {}
