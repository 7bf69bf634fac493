package io.mirrorctl.iscsi;

import com.google.errorprone.annotations.concurrent.GuardedBy;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.core.env.Moment;
import java.time.Duration;
import org.jspecify.annotations.Nullable;

/**
 * Whether an initiator surely still counts on what it has sent by a connection. If its network was
 * cut for a while it may have given the connection up, sent a write again through another, and
 * newer writes after it; the old write, in a queue or a buffer on the way, must not take effect
 * then.
 *
 * <p>So the lease ends {@link #LENGTH} after the sending of the last ping, or of the last request
 * for data, that the initiator has answered. Pings go out each second while commands come, and when
 * something waits for the lease; an idle connection is left alone. A ping waits while data is on
 * its way: libiscsi before 1.20 drops a connection on which it has to answer one between data.
 *
 * <p>Threading: safe from any thread; {@link #isValid} takes no lock.
 */
final class ConnectionLease {
  static final Duration LENGTH = Duration.ofSeconds(4);

  /** After so long without an answer that something waits for, the connection is of no use. */
  static final Duration SILENCE = Duration.ofSeconds(10);

  private static final Duration PERIOD = Duration.ofSeconds(1);

  private final Env env;

  /** When the last message was sent that the initiator has surely seen. */
  private volatile Moment seen;

  private volatile boolean busy;

  @GuardedBy("this")
  private int tag;

  /** When the last ping went out; the answer to one before it proves nothing any more. */
  @GuardedBy("this")
  private Moment sent;

  @GuardedBy("this")
  private boolean unsent;

  @GuardedBy("this")
  private boolean unanswered;

  /** Since when something waits for the lease; null if nothing does. */
  @GuardedBy("this")
  private @Nullable Moment wanted;

  @GuardedBy("this")
  private boolean ended;

  /** Begins with the answer that ends the login, which is about to be sent. */
  ConnectionLease(Env env) {
    this.env = env;
    this.seen = now();
    this.sent = seen;
  }

  /** Whether a write may reach the device at this moment. */
  boolean isValid() {
    return left() > 0;
  }

  /**
   * For how many nanoseconds it is valid yet, if no ping is answered; not positive if it is not.
   */
  long left() {
    return LENGTH.toNanos() - seen.nanosUntil(now());
  }

  private boolean isYoung(Moment moment, Duration age) {
    return moment.nanosUntil(now()) < age.toNanos();
  }

  /** A command has come. */
  void used() {
    if (!busy) {
      busy = true;
    }
  }

  /** Whether a ping is to be sent now; {@link #sending} or {@link #putOff} follows if so. */
  synchronized boolean wantsPing() {
    boolean due = wanted != null || (busy && !isYoung(sent, PERIOD));
    boolean underWay = unsent || (unanswered && isYoung(sent, LENGTH));
    if (!due || underWay) {
      return false;
    }
    busy = false;
    unsent = true;
    return true;
  }

  /** The ping is about to leave, after all that was sent before; returns its tag. */
  synchronized int sending() {
    sent = now();
    unsent = false;
    unanswered = true;
    tag = tag + 1 & Integer.MAX_VALUE;
    return tag;
  }

  /** The ping does not leave, and stays due. */
  synchronized void putOff() {
    unsent = false;
    busy = true;
  }

  /** The initiator has answered a ping; whether that has made it valid. */
  synchronized boolean answered(int answeredTag) {
    if (!unanswered || answeredTag != tag) {
      return false;
    }
    unanswered = false;
    return seenSince(sent);
  }

  /** What {@link #seenSince} takes for something that is about to be sent. */
  Moment now() {
    return Moment.now(env.ticker(), env.wallClock());
  }

  /**
   * The initiator has sent data that it was asked for, which proves as much as an answered ping:
   * some firmware answers none.
   *
   * @param asked before the question was sent
   * @return whether the lease is valid now
   */
  synchronized boolean seenSince(Moment asked) {
    if (seen.nanosUntil(asked) > 0) {
      seen = asked;
    }
    boolean valid = isValid();
    if (valid) {
      wanted = null;
      notifyAll();
    }
    return valid;
  }

  /** Something waits until the lease is valid. */
  synchronized void want() {
    if (wanted == null) {
      wanted = now();
    }
  }

  /** Whether the initiator has left something waiting for too long. */
  synchronized boolean isGivenUp() {
    return wanted != null && !isYoung(wanted, SILENCE);
  }

  /** Waits until it is valid; false if it never will be. */
  synchronized boolean await() throws InterruptedException {
    while (!ended && !isValid()) {
      want();
      wait();
    }
    return !ended;
  }

  /** The connection is gone. */
  synchronized void end() {
    ended = true;
    notifyAll();
  }
}
