package io.mirrorctl.core.array.internal.io;

import io.mirrorctl.core.array.ArrayControl;
import io.mirrorctl.core.array.internal.membership.MemberIoQuiesceGate;

/** A helper that permanently stops an array's I/O on this node; see {@link ArrayControl#halt}. */
public final class ArrayIoHalter {
  private final MemberIoQuiesceGate gate;
  private final SuspendedWriteRanges suspended;

  public ArrayIoHalter(MemberIoQuiesceGate gate, SuspendedWriteRanges suspended) {
    this.gate = gate;
    this.suspended = suspended;
  }

  /** Fails all waiting and future requests with the given reason. */
  public void halt(String reason) {
    gate.fail(reason);
    suspended.fail(reason);
  }
}
