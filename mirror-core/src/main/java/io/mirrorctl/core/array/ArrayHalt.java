package io.mirrorctl.core.array;

/** Permanently stops the I/O of an array on this node, as {@link ArrayControl#halt} specifies. */
final class ArrayHalt {
  private final IoGate gate;
  private final SuspendList suspended;

  ArrayHalt(IoGate gate, SuspendList suspended) {
    this.gate = gate;
    this.suspended = suspended;
  }

  /** Fails all waiting and future requests with this reason. */
  void run(String reason) {
    gate.fail(reason);
    suspended.fail(reason);
  }
}
