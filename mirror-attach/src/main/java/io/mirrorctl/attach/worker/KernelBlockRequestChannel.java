package io.mirrorctl.attach.worker;

import java.io.IOException;

/**
 * A channel over which the kernel sends a device's requests and receives the replies. No method
 * blocks. Each call stores its progress in the {@link RequestLog} slot of the request, so that a
 * new worker can repeat an interrupted call.
 */
interface KernelBlockRequestChannel {
  /** The result of an attempt to receive a request. */
  enum ReceiveResult {
    /** A complete request has been received, including its type, range and data. */
    REQUEST,
    /** The kernel has nothing more to send at the moment. */
    NOTHING,
    /** The request log has no room for the request. */
    NO_ROOM,
    /** The device has been removed. */
    CLOSED
  }

  /** Starts or continues to receive a request. */
  ReceiveResult receive(KernelRequest request);

  /** Returns whether the slot may hold any part of a message from the kernel. */
  default boolean isReceiveStarted(KernelRequest request) {
    return true;
  }

  /** Starts or continues to send a reply. Returns false if the channel is full. */
  boolean reply(KernelRequest request);

  /**
   * Returns whether the request's reply has been partly sent. A partly sent reply must be completed
   * before any other reply is sent.
   */
  boolean isReplyStarted(KernelRequest request);

  /**
   * Prepares the channel to carry requests for a device that may have grown. The call is
   * idempotent.
   *
   * @throws IOException if the kernel refuses the size
   */
  default void growTo(long bytes) throws IOException {}
}
