package io.mirrorctl.attach;

/** What has asked the {@link AttachmentService} for an attachment, and is expected to end it. */
public enum AttachmentOwner {
  /** An {@code attach} command that has exited. */
  USER,
  /** The systemd unit {@code mirrorctl-attach@NAME}. The unit file looks for this name. */
  UNIT,
  /** The automatic failover of the array. */
  FAILOVER
}
