package io.mirrorctl.ha.link;

/** The outcome of a request to an {@link InterlinkSession}. */
public enum InterlinkRequestResult {
  /**
   * The transfer is in flight, and its {@link InterlinkSession.Completion} is called when it ends.
   */
  WAIT,
  /**
   * The request succeeded. For a message, success means only that the message is queued. Only a
   * response proves that a message has arrived.
   */
  SUCCESS,
  /**
   * The remote buffer is no longer available, because the other head has withdrawn access to it.
   */
  ERROR,
  /**
   * The data is empty, or the data and the remote buffer region have different lengths. Nothing was
   * sent.
   */
  INVALID,
  /** The link is down. Anything that was in flight may or may not have arrived. */
  DISCONNECTED,
  /** Too many messages or transfers are already in flight. Nothing was sent. */
  BUSY
}
