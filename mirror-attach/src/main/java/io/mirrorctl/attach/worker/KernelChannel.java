package io.mirrorctl.attach.worker;

/**
 * The protocol in which the kernel sends a device's requests. No method blocks. All progress is
 * stored in the request's slot, so that another process can repeat an interrupted call.
 */
interface KernelChannel {
  /** The result of an attempt to receive a request. */
  enum Received {
    /** The request's kind, range and data are complete. */
    REQUEST,
    /** The kernel has nothing more to send at the moment. */
    NOTHING,
    /** The log has no room for the request. */
    NO_ROOM,
    /** The device has been removed. */
    CLOSED
  }

  /** Starts or continues to receive a request. */
  Received receive(KernelRequest request);

  /** Starts or continues to send a reply. Returns false if the channel is full. */
  boolean reply(KernelRequest request);

  /** Returns whether part of a reply has been sent, so that no other reply may precede the rest. */
  boolean isReplyStarted(KernelRequest request);
}
