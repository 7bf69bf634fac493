package io.mirrorctl.cluster.shutdown;

import io.mirrorctl.cluster.shutdown.ShutdownWaitRule.Decision;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.core.env.Loop;
import io.mirrorctl.dlm.log.Slf4jLoggerBridge;
import io.mirrorctl.dlm.store.Store;
import java.lang.System.Logger.Level;
import java.time.Duration;
import java.util.EnumSet;
import java.util.OptionalLong;
import java.util.Set;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.CompletionStage;
import java.util.function.BooleanSupplier;
import java.util.function.Supplier;

/**
 * One host's part in ordering the shutdowns of a cluster. The host announces its shutdown, reports
 * each stage that has stopped, and waits before it stops the next stage. It waits only for earlier
 * stages of hosts that have also announced a shutdown, and only for a limited time.
 *
 * <p>Threading: any thread. The futures complete on the event loop, and never fail.
 */
public final class ShutdownSequencer implements AutoCloseable {
  private static final System.Logger LOG = Slf4jLoggerBridge.of(ShutdownSequencer.class);
  private static final Duration ANNOUNCE_TIMEOUT = Duration.ofSeconds(1);
  private static final Duration POLL_INTERVAL = Duration.ofMillis(20);

  private final ShutdownAnnouncements announcements;
  private final Loop loop;
  private final Env env;

  /** The stages that have not stopped. No stage waits for the last one, so it is not tracked. */
  private final Set<ShutdownStage> running =
      EnumSet.of(ShutdownStage.ATTACHMENTS, ShutdownStage.NODES);

  private OptionalLong announcedAt = OptionalLong.empty();
  private Set<String> loggedHosts = Set.of();

  /**
   * Creates a sequencer, which connects immediately so that an announcement takes only one commit.
   *
   * @param host the name under which other hosts log that they wait for this one
   * @param connector opens a session that delivers its results on the loop
   */
  public ShutdownSequencer(
      String host,
      Supplier<? extends CompletionStage<? extends Store>> connector,
      Loop loop,
      Env env) {
    this.announcements = new ShutdownAnnouncements(host, connector, loop, env);
    this.loop = loop;
    this.env = env;
    loop.execute(announcements::connect);
  }

  /**
   * Announces this host's shutdown. The other methods also do so if necessary.
   *
   * @return a future that completes when the announcement is stored, or after a second
   */
  public CompletableFuture<Void> announce() {
    return when(() ->
        elapsed().compareTo(ANNOUNCE_TIMEOUT) >= 0
            || announcements.view(ShutdownStage.NODES).unconfirmedFor().isEmpty());
  }

  /** Reports that a stage and all earlier ones have stopped on this host. */
  public void markStopped(ShutdownStage stage) {
    loop.execute(() -> {
      running.removeIf(other -> other.compareTo(stage) <= 0);
      publish();
    });
  }

  /** Returns a future that completes when the other hosts no longer delay the given stage. */
  public CompletableFuture<Void> awaitTurn(ShutdownStage stage) {
    return when(() -> mayStop(stage));
  }

  private boolean mayStop(ShutdownStage stage) {
    Decision decision = ShutdownWaitRule.decide(stage, elapsed(), announcements.view(stage));
    Set<String> hosts = announcements.hostsBefore(stage);
    switch (decision) {
      case WAIT -> {
        if (!loggedHosts.containsAll(hosts)) {
          loggedHosts = hosts;
          LOG.log(
              Level.WARNING,
              "the {0} of this host keep running for the shutdown of {1}",
              stage.description(),
              String.join(", ", hosts));
        }
        return false;
      }
      case LIMIT_REACHED ->
          LOG.log(
              Level.WARNING,
              "the {0} of this host are stopping, because the wait is limited to {1,number,#} s;"
                  + " if {2} cannot finish shutting down, start this host again",
              stage.description(),
              stage.limit().toSeconds(),
              hosts.isEmpty() ? "another host" : String.join(" or ", hosts));
      case NO_ZOOKEEPER ->
          LOG.log(
              Level.WARNING,
              "the {0} of this host are stopping without waiting for other hosts, because"
                  + " ZooKeeper is unavailable",
              stage.description());
      case NOT_NEEDED -> {}
    }
    loggedHosts = Set.of();
    return true;
  }

  private void publish() {
    if (announcedAt.isEmpty()) {
      announcedAt = OptionalLong.of(env.millis());
    }
    announcements.announce(running);
  }

  private Duration elapsed() {
    return Duration.ofMillis(env.millis() - announcedAt.orElseThrow());
  }

  private CompletableFuture<Void> when(BooleanSupplier condition) {
    var done = new CompletableFuture<Void>();
    loop.execute(() -> {
      publish();
      poll(condition, done);
    });
    return done;
  }

  private void poll(BooleanSupplier condition, CompletableFuture<Void> done) {
    if (condition.getAsBoolean()) {
      done.complete(null);
    } else {
      Loop.Timer _ = loop.after(POLL_INTERVAL, () -> poll(condition, done));
    }
  }

  /** Withdraws this host's announcement, if any, and returns immediately. */
  @Override
  public void close() {
    loop.execute(announcements::close);
  }
}
