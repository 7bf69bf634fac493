package io.mirrorctl.dlm.member;

import io.mirrorctl.core.env.Api;

/** A reason why I/O is paused. */
@Api
public enum HoldCause {
  /** The node has not been admitted to the cluster yet. */
  JOINING,
  /** The nodes are agreeing on a membership change. */
  REGROUP,
  /** The lease has expired. I/O resumes when the lease is renewed. */
  LEASE,
  /** The node is leaving or the host is shutting down. I/O never resumes. */
  LEAVING
}
