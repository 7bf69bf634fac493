package io.mirrorctl.cluster.shutdown;

import com.google.common.collect.Comparators;
import java.time.Duration;
import java.util.Optional;

/** The rule that decides whether a host that has announced its shutdown may stop a stage. */
final class ShutdownWaitRule {
  /**
   * How long a host waits for further announcements. This covers shutdowns that begin 2 s apart and
   * the delivery of an announcement, but delays a single reboot by less than 3 s.
   */
  static final Duration WINDOW = Duration.ofMillis(2600);

  /** How long a host waits for ZooKeeper. This covers an election and a new session. */
  static final Duration ZOOKEEPER_TIMEOUT = Duration.ofSeconds(15);

  /**
   * What a host knows about the others.
   *
   * @param needed whether another announcing host was last seen running an earlier stage
   * @param connected whether the host has a connection to ZooKeeper
   * @param sinceConnecting the time since its latest connection was established
   * @param unconfirmedFor for how long the host has been unable to read the announcements or to
   *     update its own; empty if both are up to date
   */
  record View(
      boolean needed,
      boolean connected,
      Duration sinceConnecting,
      Optional<Duration> unconfirmedFor) {}

  /** The outcome of the rule. */
  enum Decision {
    WAIT,
    /** No other announcing host needs the stage. */
    NOT_NEEDED,
    LIMIT_REACHED,
    NO_ZOOKEEPER
  }

  private ShutdownWaitRule() {}

  /**
   * Applies the rule.
   *
   * @param elapsed the time since this host's announcement
   */
  static Decision decide(ShutdownStage stage, Duration elapsed, View view) {
    boolean pastLimit = elapsed.compareTo(stage.limit()) >= 0;
    // After an election, the other hosts need time to reconnect, so the window begins again.
    Duration listened = Comparators.min(elapsed, view.sinceConnecting());
    if (listened.compareTo(WINDOW) < 0 && !pastLimit) {
      return Decision.WAIT;
    }
    if (view.unconfirmedFor().isPresent()) {
      Duration unconfirmed = view.unconfirmedFor().get();
      // The last hosts lose ZooKeeper because the others have stopped their servers.
      boolean sawWindow = listened.minus(unconfirmed).compareTo(WINDOW) >= 0;
      if (sawWindow && !view.connected() && !view.needed()) {
        return Decision.NOT_NEEDED;
      }
      if (unconfirmed.compareTo(ZOOKEEPER_TIMEOUT) >= 0) {
        return Decision.NO_ZOOKEEPER;
      }
    } else if (!view.needed()) {
      return Decision.NOT_NEEDED;
    }
    // A host that is past the limit still gets the time to withdraw its own announcement.
    boolean withdrawing = view.connected() && !view.needed();
    return pastLimit && !withdrawing ? Decision.LIMIT_REACHED : Decision.WAIT;
  }
}
