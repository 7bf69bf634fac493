package io.mirrorctl.nbd.failover;

import io.mirrorctl.core.env.Timeouts;
import io.mirrorctl.nbd.failover.FailoverRecord.Candidate;
import io.mirrorctl.nbd.failover.FailoverRecord.State;
import java.time.Duration;
import java.util.HashMap;
import java.util.HashSet;
import java.util.Map;
import java.util.OptionalLong;
import java.util.Set;

/**
 * One node's knowledge of a failover record: its latest content, and how long the node has seen
 * each part of it unchanged. Every node measures these times itself, so no clocks are compared.
 *
 * <p>Threading: not thread-safe.
 */
public final class FailoverObserver {
  /** The time of the observing node. */
  public interface Clock {
    /** Returns the time in nanoseconds, which must not advance faster than real time. */
    long nanos();

    /** Returns whether the node has had ZooKeeper long enough to draw conclusions from silence. */
    boolean isSettled();
  }

  private record Renewal(long term, long count) {}

  private record Beat(String host, State state, long run, long sequence) {}

  private record Abstention(String host, long term) {}

  private record MoveStep(long id, boolean released) {}

  private final Clock clock;
  private final Duration newLease;

  /** The time at which the node first saw each part of the current record. */
  private final Map<Record, Long> firstSeen = new HashMap<>();

  private FailoverRecord record = FailoverRecord.NONE;
  private boolean sawRenewal;
  private OptionalLong runningSince = OptionalLong.empty();

  /**
   * Creates an observer of a record that does not exist.
   *
   * @param missingSince the time since which the node knows that
   * @param newLease the length of the leases that this node grants
   */
  public FailoverObserver(Clock clock, long missingSince, Duration newLease) {
    this.clock = clock;
    this.newLease = newLease;
    firstSeen.put(renewal(), missingSince);
  }

  /** Takes note of a version of the record, which must not be older than the previous one. */
  public void observe(FailoverRecord next) {
    sawRenewal |= record.term() > 0 && next.renewals() != record.renewals();
    record = next;
    Set<Record> parts = new HashSet<>();
    parts.add(renewal());
    for (Candidate host : record.hosts()) {
      parts.add(beat(host));
      if (host.abstains() && !isAttemptInProgress()) {
        parts.add(new Abstention(host.host(), record.term()));
      }
    }
    record.move().ifPresent(move -> parts.add(step(move)));
    firstSeen.keySet().retainAll(parts);
    parts.forEach(part -> firstSeen.putIfAbsent(part, clock.nanos()));
  }

  /** Takes note of whether this node runs the array. */
  public void observeRunning(boolean running) {
    if (!running) {
      runningSince = OptionalLong.empty();
    } else if (runningSince.isEmpty()) {
      runningSince = OptionalLong.of(clock.nanos());
    }
  }

  /** Returns the record as it was last observed. */
  public FailoverRecord record() {
    return record;
  }

  /** Returns the record as it would be written now, and the state of the holder's lease. */
  public FailoverView view() {
    return new FailoverView(
        FailoverRules.afterExpiry(this), record.holder().isPresent() && hasLeaseEnded());
  }

  Duration newLease() {
    return newLease;
  }

  boolean runsArray() {
    return runningSince.isPresent();
  }

  /**
   * Returns whether any lease has certainly ended. A record that never had a holder may replace one
   * that ZooKeeper has lost, so it counts as the record of an unknown holder.
   */
  boolean hasLeaseEnded() {
    return hasLasted(renewal(), takeoverTime());
  }

  /**
   * Returns whether only the holder's own host may replace it yet. If the node has never seen the
   * holder alive, all hosts may have restarted, and the services should return to where they ran.
   */
  boolean isHeadStart() {
    Duration lead = Timeouts.FAILOVER_HEAD_START;
    return !sawRenewal
        && (!hasLasted(renewal(), takeoverTime().plus(lead))
            || clock.nanos() - runningSince.orElse(clock.nanos()) < lead.toNanos());
  }

  /** Returns whether a host's entry has been unchanged for the given time. */
  boolean isSilentFor(Candidate host, Duration time) {
    return hasLasted(beat(host), time);
  }

  boolean hasAbstainedLongEnough(Candidate host) {
    return hasLasted(new Abstention(host.host(), record.term()), Timeouts.FAILOVER_ABSTENTION);
  }

  /**
   * Returns whether the holder is starting or handing over the services. Abstentions count from the
   * end of that, or a service that fails slowly would always find a host whose abstention is over.
   * A holder without a connection does not count, because it needs a standby to give way to.
   */
  private boolean isAttemptInProgress() {
    return record
        .holder()
        .filter(now -> now.connected() && !now.running())
        .flatMap(now -> record.candidate(now.host()))
        .filter(host -> host.failure().isEmpty() || record.move().isPresent())
        .isPresent();
  }

  /** Returns whether the destination of a move has missed its turn to accept or to acquire. */
  boolean isOverdue(FailoverRecord.Move move) {
    return (!move.accepted() || record.holder().isEmpty())
        && hasLasted(step(move), Timeouts.MOVE_RESERVATION);
  }

  private Duration takeoverTime() {
    return Timeouts.failoverTakeover(
        record.holder().map(holder -> Duration.ofMillis(holder.leaseMillis())).orElse(newLease));
  }

  private boolean hasLasted(Record part, Duration time) {
    Long since = firstSeen.get(part);
    return since != null && clock.isSettled() && clock.nanos() - since >= time.toNanos();
  }

  private Renewal renewal() {
    return new Renewal(record.term(), record.renewals());
  }

  private static Beat beat(Candidate host) {
    return new Beat(host.host(), host.state(), host.run(), host.sequence());
  }

  private MoveStep step(FailoverRecord.Move move) {
    return new MoveStep(move.id(), record.holder().isEmpty());
  }
}
