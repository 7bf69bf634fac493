package io.mirrorctl.nbd.failover;

import com.google.common.base.Ticker;
import io.mirrorctl.core.env.BackgroundTasks;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.core.env.Loop;
import io.mirrorctl.core.env.Timeouts;
import io.mirrorctl.nbd.ExclusiveClientAttachLock.Client;
import io.mirrorctl.nbd.failover.FailoverRecord.Candidate;
import io.mirrorctl.nbd.failover.FailoverRecord.Cause;
import io.mirrorctl.nbd.failover.FailoverRecord.FailedMove;
import io.mirrorctl.nbd.failover.FailoverRecord.Move;
import io.mirrorctl.nbd.failover.FailoverRecord.Reason;
import io.mirrorctl.nbd.failover.FailoverRequest.Enrollment;
import io.mirrorctl.nbd.failover.FailoverRequest.Heartbeat;
import io.mirrorctl.nbd.failover.FailoverRequest.Intent;
import java.io.IOException;
import java.time.Duration;
import java.util.List;
import java.util.Optional;
import java.util.OptionalLong;
import java.util.UUID;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.TimeUnit;

/**
 * The state machine of one host for one array: it stands by, acquires the array, renews its lease
 * and releases it. It directs a {@link FailoverHost}, which reports back through the public
 * methods.
 *
 * <p>The lease ends a fixed time after the last committed renewal was <em>sent</em>. Only a
 * committed record that names another client, or a permanent refusal of the attachment, displaces
 * the holder. Any other failure merely lets the lease run out.
 *
 * <p>A host that holds a volume for pods never returns to standing by. When it loses the volume, it
 * withdraws, because it would otherwise take the volume back without a pod that needs it.
 *
 * <p>Threading: the public methods may be called from any thread and never block. Everything else
 * runs on the loop.
 */
public final class FailoverLease {
  /**
   * The age from which a heartbeat renews the lease, because the following heartbeat would be too
   * late. The margin keeps a slightly late timer from doubling the number of renewals.
   */
  private static final Duration RENEWAL_AGE =
      Timeouts.FAILOVER_RENEWAL.minus(Timeouts.FAILOVER_HEARTBEAT).plusMillis(100);

  /**
   * How long a host that served pods tries to record its release. The volume may have been deleted,
   * and the nodes withdraw a silent host themselves.
   */
  private static final Duration POD_RELEASE_LIMIT = Duration.ofMinutes(1);

  /** The phase of a host. */
  public enum Phase {
    STANDBY,
    /** The host has the lease, and is attaching the array or starting the services. */
    STARTING,
    RUNNING,
    /** The lease has run out, but the host is not known to be displaced. */
    LAPSED,
    /** The mount or a service has failed. The host keeps the lease until it can hand it over. */
    FAILED,
    /** The host is stopping cleanly, and keeps renewing meanwhile. */
    STOPPING,
    /** The host is displaced or has given up, and is discarding its attachment. */
    ABORTING,
    /** Nothing runs on the host any longer, but the record may still name it. */
    RELEASING,
    /** The host has left, and sends no more heartbeats. */
    LEFT;

    /** Returns whether the host considers itself the holder. */
    public boolean isHolder() {
      return this == STARTING
          || this == RUNNING
          || this == LAPSED
          || this == FAILED
          || this == STOPPING;
    }
  }

  /**
   * The state from which a restarted supervisor continues.
   *
   * @param run see {@link Heartbeat#run}
   * @param deadlineNanos the end of the lease on the boot clock, or 0 unless the host is the holder
   * @param leaseMillis the length of the lease, or 0 if the host has never held one
   * @param failure a failure that is not known to be recorded yet
   * @param release why the host is giving up the array
   * @param force whether a stop in progress may kill processes
   */
  public record Checkpoint(
      UUID client,
      long run,
      Phase phase,
      long deadlineNanos,
      long leaseMillis,
      Optional<String> failure,
      Optional<Reason> release,
      boolean force) {
    public String encode() {
      return FailoverCodec.encode(this);
    }

    public static Checkpoint decode(String text) throws IOException {
      return FailoverCodec.decode(text, Checkpoint.class);
    }
  }

  private record Departure(Intent intent, CompletableFuture<Void> done) {}

  private final FailoverHost host;
  private final Ticker clock;
  private final Loop loop;
  private final Env env;
  private final Runnable sendSoon;
  private final long run;
  private final HolderWatch holderWatch;

  private Enrollment enrollment;
  private long latestRevision;
  private Optional<HostProfile.Obstacle> obstacle = Optional.empty();
  private UUID client;
  private Phase phase;
  private long deadlineNanos;
  private long leaseMillis;
  private Optional<String> failure;
  private Optional<Reason> release;
  private boolean force;

  private boolean connected;
  private List<InactiveUnit> inactive = List.of();
  private boolean handingOver;
  private boolean lapseReported;
  private long releasingSinceNanos;
  private Loop.Timer deadlineTimer = () -> {};
  private Optional<Move> move = Optional.empty();
  private Optional<FailedMove> failedMove = Optional.empty();
  private Optional<Departure> departure = Optional.empty();

  /** The time from which heartbeats reflect the last failure, and its being recorded. */
  private long failureChangedNanos;

  /** The time since which this holder has had no connection although a standby could serve. */
  private OptionalLong cutOffSince = OptionalLong.empty();

  /** The end of the wait for a successor, or 0 until the release of a handover is recorded. */
  private volatile long handoverDeadlineNanos;

  private volatile Checkpoint checkpoint;
  private volatile Optional<FailoverReply> lastReply = Optional.empty();

  FailoverLease(
      Enrollment enrollment,
      Checkpoint initial,
      FailoverHost host,
      Ticker clock,
      Loop loop,
      Env env,
      Runnable sendSoon) {
    this.enrollment = enrollment;
    this.latestRevision = enrollment.revision();
    this.holderWatch = new HolderWatch(clock);
    this.host = host;
    this.clock = clock;
    this.loop = loop;
    this.env = env;
    this.sendSoon = sendSoon;
    this.checkpoint = initial;
    this.run = initial.run();
    this.client = initial.client();
    this.phase = initial.phase() == Phase.LEFT ? Phase.STANDBY : initial.phase();
    this.deadlineNanos = initial.deadlineNanos();
    this.leaseMillis = initial.leaseMillis();
    this.failure = initial.failure();
    this.release = initial.release();
    this.force = initial.force();
    this.failureChangedNanos = clock.read();
    this.releasingSinceNanos = failureChangedNanos;
  }

  /** Returns the state that was saved last. */
  public Checkpoint checkpoint() {
    return checkpoint;
  }

  /** Returns the last reply from any node, for display. */
  public Optional<FailoverReply> lastReply() {
    return lastReply;
  }

  /** Reports that the services run, either after a start or after a repair by an operator. */
  public void started() {
    report(() -> {
      if (phase == Phase.STARTING || (phase == Phase.FAILED && isValid())) {
        failure = Optional.empty();
        enter(Phase.RUNNING);
      }
    });
  }

  /**
   * Reports that the mount or a service has failed. The host is told to stop once another host can
   * take over, or to start again when an operator clears the failure.
   */
  public void failed(String reason) {
    report(() -> {
      if (phase == Phase.STARTING || phase == Phase.RUNNING) {
        failure = Optional.of(reason);
        failureChangedNanos = clock.read();
        enter(Phase.FAILED);
      }
    });
  }

  /** Reports that {@link FailoverHost#stop} or {@link FailoverHost#abort} has finished. */
  public void stopped() {
    report(() -> {
      if (phase == Phase.STOPPING || phase == Phase.ABORTING) {
        enter(Phase.RELEASING);
      }
    });
  }

  /** Reports that {@link FailoverHost#stop} has failed. The host is told to start again. */
  public void stopFailed(String reason) {
    report(() -> {
      if (phase == Phase.STOPPING) {
        failedMove = move.map(planned -> new FailedMove(planned.id(), reason));
        departure.ifPresent(left -> left.done().completeExceptionally(new IOException(reason)));
        departure = Optional.empty();
        release = Optional.empty();
        startIfValid();
      }
    });
  }

  /** Reports whether the attachment has a working connection to a node. Initially, it has none. */
  public void connected(boolean now) {
    loop.execute(() -> connected = now);
  }

  /** Reports which of the started units do not run now. This moves nothing. */
  public void inactive(List<InactiveUnit> units) {
    loop.execute(() -> inactive = units);
  }

  /** Reports that the settings of {@link FailoverHost#install} are in effect and stored. */
  public void installed(FailoverSettings settings) {
    report(() -> {
      // A command still needs the reason why its change has been undone.
      obstacle = obstacle.filter(last -> last.revision() != settings.revision());
      enrollment = enrollment.with(settings.toMap(), obstacle);
    });
  }

  /** Reports that this host keeps its earlier settings. It then cannot acquire the array. */
  public void installFailed(FailoverSettings settings, String reason) {
    report(() -> {
      obstacle = Optional.of(new HostProfile.Obstacle(settings.revision(), reason));
      enrollment = enrollment.with(enrollment.settings(), obstacle);
    });
  }

  /** Reports that a node has refused the attachment permanently. */
  public void refused(String reason) {
    report(() -> {
      if (phase.isHolder()) {
        abort(reason);
      }
    });
  }

  /**
   * Stops the services if they run here, releases the array and ends the heartbeats. This never
   * waits for a successor.
   *
   * @param forget whether the host also stops being a candidate
   * @param forceStop see {@link FailoverHost#stop}
   * @return a future that completes when the record shows the departure, which takes as long as no
   *     node can be reached; it fails, and the host stays, if the stop fails
   */
  public CompletableFuture<Void> leave(boolean forget, boolean forceStop) {
    var done = new CompletableFuture<Void>();
    report(() -> {
      if (phase == Phase.LEFT) {
        done.complete(null);
        return;
      }
      Optional<Departure> earlier = departure;
      departure = Optional.of(new Departure(forget ? Intent.WITHDRAW : Intent.LEAVE, done));
      earlier.ifPresent(first -> forward(done, first.done()));
      if (phase.isHolder()) {
        stop(stopReason(), forceStop || (phase == Phase.STOPPING && force));
      } else if (phase == Phase.STANDBY) {
        releaseUnused();
      }
    });
    return done;
  }

  /**
   * Leaves by force, as {@link #leave} does. A holder then waits a limited time until a successor
   * runs the services, whose start would otherwise stall while this host's node, disks and
   * ZooKeeper server leave the cluster.
   */
  public CompletableFuture<Void> handOver() {
    loop.execute(() -> handingOver |= phase.isHolder());
    return leave(false, true);
  }

  /** Returns whether {@link #handOver} has released the array, and may still wait. */
  public boolean isAwaitingSuccessor() {
    return clock.read() < handoverDeadlineNanos;
  }

  private boolean mustAwaitSuccessor(FailoverRecord record) {
    if (handingOver && handoverDeadlineNanos == 0) {
      handoverDeadlineNanos = clock.read() + Timeouts.FAILOVER_HANDOVER.toNanos();
    }
    return isAwaitingSuccessor()
        && record
            .holder()
            .map(next ->
                !next.running()
                    && record.candidate(next.host()).flatMap(Candidate::failure).isEmpty())
            .orElse(!record.paused() && !record.successors().isEmpty());
  }

  private static void forward(CompletableFuture<Void> from, CompletableFuture<Void> to) {
    BackgroundTasks.onCompletion(
        from,
        (_, e) -> {
          boolean _ = e == null ? to.complete(null) : to.completeExceptionally(e);
        });
  }

  private void report(Runnable event) {
    loop.execute(() -> {
      checkDeadline();
      event.run();
      sendSoon.run();
    });
  }

  /** Continues the action that the previous supervisor may have left unfinished. */
  void begin() {
    enter(phase);
    checkDeadline();
    switch (phase) {
      case STARTING, RUNNING -> host.start(self());
      case STOPPING -> host.stop(force);
      case ABORTING -> host.abort(release.orElseThrow().detail());
      default -> {}
    }
  }

  void cancelTimer() {
    deadlineTimer.cancel();
  }

  boolean hasLeft() {
    return phase == Phase.LEFT;
  }

  /** Returns whether this host waits for another host's step of a move, or for a lease to end. */
  boolean isWaitingForMove() {
    return (phase == Phase.STANDBY && holderWatch.isTakeoverDue())
        || move.filter(planned ->
                phase == Phase.STANDBY
                    ? planned.to().equals(enrollment.host())
                    : !planned.accepted())
            .isPresent();
  }

  /** Returns the heartbeat to send now. A host that is aborting lets its lease run out instead. */
  Optional<Heartbeat> heartbeat() {
    checkDeadline();
    if (phase == Phase.RELEASING
        && enrollment.servesPods()
        && clock.read() - releasingSinceNanos > POD_RELEASE_LIMIT.toNanos()) {
      onReleased();
    }
    if (phase == Phase.ABORTING || phase == Phase.LEFT) {
      return Optional.empty();
    }
    return Optional.of(
        new Heartbeat(
            enrollment,
            client,
            run,
            clock.read(),
            intent(),
            phase == Phase.RUNNING,
            connected,
            failure,
            failedMove,
            release,
            phase == Phase.RUNNING || phase == Phase.FAILED ? inactive : List.of()));
  }

  private Intent intent() {
    if (phase == Phase.STANDBY) {
      return host.mayAcquire() ? Intent.STAND_BY : Intent.WAIT;
    }
    if (phase == Phase.RELEASING) {
      return departure
          .map(Departure::intent)
          .orElse(enrollment.servesPods() ? Intent.WITHDRAW : Intent.RELEASE);
    }
    long age = clock.read() - (deadlineNanos - TimeUnit.MILLISECONDS.toNanos(leaseMillis));
    return age >= RENEWAL_AGE.toNanos() ? Intent.RENEW : Intent.HOLD;
  }

  /** Handles a node's reply. Replies can arrive late, twice and in any order. */
  void onReply(Heartbeat sent, FailoverReply reply) {
    checkDeadline();
    if (!sent.client().equals(client)) {
      return;
    }
    lastReply = Optional.of(reply);
    if (!(reply instanceof FailoverReply.Accepted(FailoverView view, boolean committed, var _))) {
      return;
    }
    FailoverRecord record = view.record();
    followSettings(record);
    if (phase == Phase.STANDBY) {
      move = record.move();
      if (holderWatch.observe(record)) {
        host.expectTakeover();
      }
      if (committed && record.heldBy(client)) {
        acquire(sent, record);
      }
    } else if (phase == Phase.RELEASING) {
      if (committed && sent.intent() == intent() && !mustAwaitSuccessor(record)) {
        onReleased();
      }
    } else if (phase.isHolder() && record.heldBy(client)) {
      if (committed) {
        onRenewed(sent, record);
      }
      followMove(record);
      checkAccess(record);
    } else if (phase.isHolder() && committed && isFromHolder(sent)) {
      abort(
          record
              .holder()
              .map(other -> other.host() + " has taken over " + enrollment.name())
              .orElse(
                  "the cluster no longer lists this host as the holder of " + enrollment.name()));
    }
  }

  /** This precedes a renewal, which would let a lapsed holder restart with its old settings. */
  private void followSettings(FailoverRecord record) {
    FailoverSettings settings = record.sharedSettings();
    if (settings.revision() > latestRevision) {
      latestRevision = settings.revision();
      host.install(settings);
    }
  }

  /** A reply to an earlier heartbeat can show the record from before the acquisition. */
  private static boolean isFromHolder(Heartbeat sent) {
    return sent.intent() == Intent.HOLD || sent.intent() == Intent.RENEW;
  }

  private void acquire(Heartbeat sent, FailoverRecord record) {
    if (!host.mayAcquire()) {
      releaseUnused();
      sendSoon.run();
      return;
    }
    connected = false;
    leaseMillis = record.holder().orElseThrow().leaseMillis();
    deadlineNanos = deadlineAfter(sent);
    startIfValid();
  }

  private long deadlineAfter(Heartbeat sent) {
    return sent.sequence() + TimeUnit.MILLISECONDS.toNanos(leaseMillis);
  }

  private void onRenewed(Heartbeat sent, FailoverRecord record) {
    deadlineNanos = Math.max(deadlineNanos, deadlineAfter(sent));
    lapseReported &= !isValid();
    boolean recorded = record.candidate(enrollment.host()).flatMap(Candidate::failure).isPresent();
    boolean isCurrent = sent.sequence() > failureChangedNanos;
    boolean cleared = phase == Phase.FAILED && isCurrent && failure.isEmpty() && !recorded;
    if (isCurrent && recorded && failure.isPresent()) {
      failure = Optional.empty();
      failureChangedNanos = clock.read();
    }
    if (phase == Phase.LAPSED || cleared) {
      startIfValid();
    } else {
      enter(phase);
    }
  }

  private void followMove(FailoverRecord record) {
    if (phase == Phase.STOPPING) {
      move = record.move().or(() -> move);
      return;
    }
    move =
        record
            .move()
            .filter(planned -> failedMove.filter(old -> old.id() == planned.id()).isEmpty());
    move.filter(Move::accepted).ifPresent(planned -> stop(planned.reason(), planned.force()));
  }

  /** Gives up the array if this host could otherwise renew forever without serving it. */
  private void checkAccess(FailoverRecord record) {
    if (connected || record.paused() || record.standbys().isEmpty()) {
      cutOffSince = OptionalLong.empty();
    } else if (cutOffSince.isEmpty()) {
      cutOffSince = OptionalLong.of(clock.read());
    } else if (clock.read() - cutOffSince.getAsLong() >= Timeouts.FAILOVER_GIVE_UP.toNanos()) {
      String reason =
          "no node has served %s to this host for %d s"
              .formatted(enrollment.name(), Timeouts.FAILOVER_GIVE_UP.toSeconds());
      failure = Optional.of(reason);
      abort(reason);
    }
  }

  private void onReleased() {
    client = Client.failoverId(client.getMostSignificantBits(), env.random());
    failure = Optional.empty();
    release = Optional.empty();
    move = Optional.empty();
    failedMove = Optional.empty();
    cutOffSince = OptionalLong.empty();
    enter(departure.isPresent() || enrollment.servesPods() ? Phase.LEFT : Phase.STANDBY);
    departure.ifPresent(left -> left.done().complete(null));
  }

  private void startIfValid() {
    if (isValid()) {
      lapseReported = false;
      enter(Phase.STARTING);
      host.start(self());
    } else {
      enter(Phase.LAPSED);
    }
  }

  private void stop(Reason reason, boolean forceStop) {
    release = Optional.of(reason);
    force = forceStop;
    enter(Phase.STOPPING);
    host.stop(force);
  }

  private void abort(String reason) {
    release =
        Optional.of(
            new Reason(
                Cause.NO_ACCESS,
                "%s lost its attachment: %s".formatted(enrollment.host(), reason)));
    enter(Phase.ABORTING);
    host.abort(reason);
  }

  /** Releases a lease that a heartbeat may have acquired, but that this host has never used. */
  private void releaseUnused() {
    release = Optional.of(stopReason());
    enter(Phase.RELEASING);
  }

  private Reason stopReason() {
    return new Reason(Cause.STOP, enrollment.host() + " shut down or detached the array");
  }

  private void checkDeadline() {
    if (phase.isHolder() && !isValid() && !lapseReported) {
      lapseReported = true;
      cutOffSince = OptionalLong.empty();
      if (phase == Phase.STARTING || phase == Phase.RUNNING) {
        enter(Phase.LAPSED);
      }
      host.lapse();
      if (phase == Phase.STOPPING) {
        host.stop(force); // The lapse has superseded the stop.
      }
    }
  }

  /** The loop has another clock than the lease, so its timer can fire early. */
  private void watchDeadline() {
    deadlineTimer.cancel();
    long left = deadlineNanos - clock.read();
    if (left > 0) {
      deadlineTimer =
          loop.after(
              Duration.ofNanos(left).plusMillis(1),
              () -> {
                watchDeadline();
                checkDeadline();
              });
    }
  }

  private boolean isValid() {
    return clock.read() < deadlineNanos;
  }

  private void enter(Phase next) {
    if (next == Phase.RELEASING && phase != next) {
      releasingSinceNanos = clock.read();
    }
    phase = next;
    if (!phase.isHolder()) {
      deadlineNanos = 0;
    }
    watchDeadline();
    checkpoint =
        new Checkpoint(client, run, phase, deadlineNanos, leaseMillis, failure, release, force);
    host.save(checkpoint);
  }

  private Client self() {
    return new Client(client, enrollment.host());
  }
}
