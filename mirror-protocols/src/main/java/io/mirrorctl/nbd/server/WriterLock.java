package io.mirrorctl.nbd.server;

import java.time.Duration;

/**
 * Whether clients of an export may write, where others use its device in a way that excludes that.
 *
 * <p>Threading: any thread.
 */
public interface WriterLock {
  /** Nobody else decides it. */
  WriterLock OPEN =
      new WriterLock() {
        @Override
        public Answer enter(Duration patience) {
          return Answer.YES;
        }

        @Override
        public void leave() {}
      };

  /** What becomes of a client. */
  enum Answer {
    /** It may write until it leaves. */
    YES,
    /** It can only read. */
    NO,
    /** The answer cannot be determined now. */
    UNKNOWN
  }

  /**
   * A client comes that would write.
   *
   * @param patience how long to wait for an answer
   */
  Answer enter(Duration patience) throws InterruptedException;

  /** A client that got YES has gone, with all its requests. Does not wait. */
  void leave();
}
