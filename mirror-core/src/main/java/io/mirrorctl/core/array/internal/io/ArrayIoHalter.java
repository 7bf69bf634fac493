package io.mirrorctl.core.array.internal.io;

import io.mirrorctl.core.array.ArrayControl;
import io.mirrorctl.core.array.internal.membership.MemberIoQuiesceGate;

/**
 * The action that permanently stops the I/O of an array on this node, as {@link ArrayControl#halt}
 * specifies.
 */
public final class ArrayIoHalter {
  private final MemberIoQuiesceGate gate;
  private final SuspendedWriteRanges suspended;

  public ArrayIoHalter(MemberIoQuiesceGate gate, SuspendedWriteRanges suspended) {
    this.gate = gate;
    this.suspended = suspended;
  }

  /** Fails all waiting and future requests with this reason. */
  public void run(String reason) {
    gate.fail(reason);
    suspended.fail(reason);
  }
}
