package io.mirrorctl.dlm.record;

import java.io.IOException;

/** Signals that an update of a record failed because this node is no longer in the cluster. */
public final class NotMemberException extends IOException {
  private static final long serialVersionUID = 1;

  NotMemberException(String what) {
    super(what + ": this node is no longer in the cluster; try again when it has rejoined");
  }
}
