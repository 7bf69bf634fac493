package io.mirrorctl.ha.link;

/** What becomes of something that was asked of a {@link LinkSession}. */
public enum LinkAnswer {
  /** It is on its way; its {@link LinkSession.Completion} is called when it ends. */
  WAIT,
  /** Done. A message is in the queue: that it has arrived is known from an answer only. */
  SUCCESS,
  /** The other head does not lend that buffer any more. */
  ERROR,
  /** The place is not as long as the data, or there are none; nothing was sent. */
  INVALID,
  /** The link is down. What was on its way may or may not have arrived. */
  DISCONNECTED,
  /** Too much is on its way already; nothing was sent. */
  BUSY
}
