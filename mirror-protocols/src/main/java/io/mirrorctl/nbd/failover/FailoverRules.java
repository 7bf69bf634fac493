package io.mirrorctl.nbd.failover;

import static java.util.stream.Collectors.joining;

import com.google.common.collect.Sets;
import io.mirrorctl.core.env.Timeouts;
import io.mirrorctl.nbd.failover.FailoverRecord.Candidate;
import io.mirrorctl.nbd.failover.FailoverRecord.Cause;
import io.mirrorctl.nbd.failover.FailoverRecord.FailedMove;
import io.mirrorctl.nbd.failover.FailoverRecord.Failure;
import io.mirrorctl.nbd.failover.FailoverRecord.Handover;
import io.mirrorctl.nbd.failover.FailoverRecord.Holder;
import io.mirrorctl.nbd.failover.FailoverRecord.Move;
import io.mirrorctl.nbd.failover.FailoverRecord.Reason;
import io.mirrorctl.nbd.failover.FailoverRecord.State;
import io.mirrorctl.nbd.failover.FailoverRecord.Vacancy;
import io.mirrorctl.nbd.failover.FailoverReply.Refusal;
import io.mirrorctl.nbd.failover.FailoverRequest.Enrollment;
import io.mirrorctl.nbd.failover.FailoverRequest.Heartbeat;
import io.mirrorctl.nbd.failover.FailoverRequest.Intent;
import java.time.Instant;
import java.util.Comparator;
import java.util.List;
import java.util.Map;
import java.util.Objects;
import java.util.Optional;
import java.util.TreeMap;

/**
 * The rules by which a request changes a failover record. They perform no I/O. The caller writes
 * the result only if the record still has the version that was observed, and otherwise applies the
 * request again. An instance is the draft of one change.
 */
public final class FailoverRules {
  private static final int MAX_HOSTS = 16;

  /** Signals that the rules do not allow a request. */
  public static final class RuleViolation extends Exception {
    private static final long serialVersionUID = 1;

    private final Refusal code;

    RuleViolation(Refusal code, String message) {
      super(message, null, false, false);
      this.code = code;
    }

    public FailoverReply reply() {
      return new FailoverReply.Refused(code, String.valueOf(getMessage()));
    }
  }

  private final FailoverObserver observer;
  private final Map<String, Candidate> hosts = new TreeMap<>();
  private final boolean isFromHost;
  private String name;
  private Map<String, String> settings;
  private long term;
  private long renewals;
  private Optional<Holder> holder;
  private Optional<Vacancy> vacancy;
  private boolean paused;
  private Optional<Move> move;
  private Optional<FailedMove> failedMove;
  private Optional<Handover> lastMove;

  private FailoverRules(FailoverObserver observer, boolean isFromHost) {
    this.isFromHost = isFromHost;
    this.observer = observer;
    FailoverRecord record = observer.record();
    name = record.name();
    settings = record.settings();
    term = record.term();
    renewals = record.renewals();
    holder = record.holder();
    vacancy = record.vacancy();
    paused = record.paused();
    move = record.move();
    failedMove = record.failedMove();
    lastMove = record.lastMove();
    record.hosts().forEach(this::put);
    expire();
  }

  private FailoverRecord draft() {
    return new FailoverRecord(
        name,
        settings,
        term,
        renewals,
        holder,
        vacancy,
        List.copyOf(hosts.values()),
        paused,
        move,
        failedMove,
        lastMove);
  }

  /** Returns the observed record with the changes that are due to the passing of time. */
  static FailoverRecord afterExpiry(FailoverObserver observer) {
    return new FailoverRules(observer, false).draft();
  }

  /**
   * Applies a request to the observed record.
   *
   * @param served whether this node could serve the array to a new holder
   * @param now the calendar time, which is only displayed
   * @return the record to write, even if it is unchanged; or empty if the request needs no write
   */
  public static Optional<FailoverRecord> apply(
      FailoverObserver observer, FailoverRequest request, boolean served, Instant now)
      throws RuleViolation {
    return apply(new FailoverRules(observer, true), request, served, now);
  }

  private static Optional<FailoverRecord> apply(
      FailoverRules rules, FailoverRequest request, boolean served, Instant now)
      throws RuleViolation {
    switch (request) {
      case FailoverRequest.Read _, FailoverRequest.CheckRelease _ -> {
        return Optional.empty();
      }
      case FailoverRequest.FromOutside(FailoverRequest inner) -> {
        return apply(new FailoverRules(rules.observer, false), inner, served, now);
      }
      case FailoverRequest.Configure(var _, Map<String, String> next) -> rules.configure(next);
      case Heartbeat beat -> {
        return rules.heartbeat(beat, served, now) ? Optional.of(rules.draft()) : Optional.empty();
      }
      case FailoverRequest.Enroll(Enrollment enrollment) -> rules.enroll(enrollment);
      case FailoverRequest.Withdraw(var _, String host) -> rules.withdraw(host);
      case FailoverRequest.Move planned -> rules.requestMove(planned);
      case FailoverRequest.Pause(var _, boolean pause) -> rules.pause(pause);
    }
    return Optional.of(rules.draft());
  }

  private void expire() {
    for (Candidate host : List.copyOf(hosts.values())) {
      Candidate next = host;
      if (host.state() == State.ONLINE && observer.isSilentFor(host, Timeouts.STANDBY_SILENCE)) {
        next = next.with(State.OFFLINE);
      }
      if (next.state() == State.OFFLINE && hasNoPods(host)) {
        next = next.with(State.WITHDRAWN);
      }
      if (observer.hasAbstainedLongEnough(host)) {
        next = next.withoutAbstention();
      }
      put(next);
      if (host.state() == State.WITHDRAWN
          && observer.isSilentFor(host, Timeouts.FAILOVER_ABSTENTION)) {
        hosts.remove(host.host());
      }
    }
    move.filter(observer::isOverdue)
        .ifPresent(overdue -> {
          draft().candidate(overdue.to()).ifPresent(host -> put(host.with(State.OFFLINE)));
          abandonMove(overdue.to() + " did not respond");
        });
  }

  /** A host that is offline matters to pods only until another host has replaced it. */
  private boolean hasNoPods(Candidate offline) {
    return observer.record().servesPods()
        && !holder
            .map(Holder::host)
            .or(() -> vacancy.map(Vacancy::from))
            .equals(Optional.of(offline.host()));
  }

  private void put(Candidate host) {
    hosts.put(host.host(), host);
  }

  // ---- Candidates

  private void enroll(Enrollment enrollment) throws RuleViolation {
    if (isOutdated(enrollment)) {
      throw otherSettings(enrollment);
    }
    agreeOnSettings(enrollment);
    Candidate host = entry(enrollment);
    put(host.state() == State.WITHDRAWN ? host.with(State.OFFLINE).with(Optional.empty()) : host);
  }

  /** Only the exact name counts, because a repeated request must not find another host. */
  private void withdraw(String host) throws RuleViolation {
    put(require(host, draft().candidate(host)).with(State.WITHDRAWN));
  }

  /** Returns a host's entry, which is a withdrawn one if the host is new. */
  private Candidate entry(Enrollment enrollment) throws RuleViolation {
    Candidate known = hosts.get(enrollment.host());
    if (known != null) {
      return known;
    }
    if (hosts.isEmpty() && !observer.runsArray()) {
      throw new RuleViolation(Refusal.UNAVAILABLE, "the node does not run " + enrollment.name());
    }
    if (hosts.size() >= MAX_HOSTS) {
      hosts.values().removeIf(host -> host.state() == State.WITHDRAWN);
    }
    if (hosts.size() >= MAX_HOSTS) {
      throw new RuleViolation(
          Refusal.TOO_MANY_CANDIDATES,
          "%1$s already has %2$d hosts, which is the limit; on one of them, run: mirrorctl detach %1$s --forget"
              .formatted(name, MAX_HOSTS));
    }
    return new Candidate(
        enrollment.host(), State.WITHDRAWN, false, Optional.empty(), 0, 0, enrollment.profile());
  }

  /**
   * Takes over the entry that the sender had under its kernel's host name. Another host can have
   * the same kernel name, so an entry that is online in another run is left alone.
   */
  private void adoptFormerEntry(Heartbeat beat) {
    String host = beat.enrollment().host();
    beat.enrollment()
        .profile()
        .flatMap(HostProfile::kernelName)
        .flatMap(draft()::candidate)
        .filter(former -> !former.host().equals(host) && former.kernelName().isEmpty())
        .filter(former -> former.run() == beat.run() || former.state() == State.OFFLINE)
        .ifPresent(former -> {
          hosts.remove(former.host());
          hosts.putIfAbsent(host, former.renamed(host));
          move =
              move.map(m ->
                  m.to().equals(former.host())
                      ? new Move(m.id(), host, m.force(), m.reason(), m.accepted())
                      : m);
        });
  }

  private long revision() {
    return FailoverSettings.revisionOf(settings);
  }

  /** Returns whether a host has missed a change, which it installs when it sees the record. */
  private boolean isOutdated(Enrollment enrollment) {
    return draft().inUse() && !enrollment.servesPods() && enrollment.revision() < revision();
  }

  /** A record that never had a holder may replace one that was lost after a change. */
  private boolean knowsLostChange(Enrollment enrollment) {
    return term == 0 && enrollment.revision() > revision();
  }

  /** Returns the other candidates, unless they can have the same settings as the given host. */
  private List<String> disagreeingWith(Enrollment enrollment) {
    return settings.equals(enrollment.settings())
            || isOutdated(enrollment)
            || knowsLostChange(enrollment)
        ? List.of()
        : draft().candidates().stream()
            .map(Candidate::host)
            .filter(host -> !host.equals(enrollment.host()))
            .toList();
  }

  private void agreeOnSettings(Enrollment enrollment) throws RuleViolation {
    if (!disagreeingWith(enrollment).isEmpty()) {
      throw otherSettings(enrollment);
    }
    if (isOutdated(enrollment)) {
      return;
    }
    if (enrollment.revision() > 0 && !settings.equals(enrollment.settings())) {
      requireHost(); // The other candidates would install these settings.
    }
    if (!draft().inUse()) {
      name = enrollment.name();
      paused = false;
    }
    settings = enrollment.settings();
  }

  private RuleViolation usedByPods() {
    return new RuleViolation(Refusal.SETTINGS_DIFFER, name + ": " + FailoverAdmission.USED_BY_PODS);
  }

  private RuleViolation otherSettings(Enrollment enrollment) {
    if (draft().servesPods()) {
      return usedByPods();
    }
    if (enrollment.servesPods()) {
      return new RuleViolation(
          Refusal.SETTINGS_DIFFER,
          "%1$s is attached with --failover, so pods cannot use it; run mirrorctl detach %1$s --forget on its hosts"
              .formatted(name));
    }
    Map<String, String> own = enrollment.settings();
    boolean hasOnlyOtherRevision =
        FailoverSettings.of(own).withRevision(revision()).equals(draft().sharedSettings());
    String differences =
        Sets.union(settings.keySet(), own.keySet()).stream()
            .filter(key -> !key.equals(FailoverSettings.REVISION) || hasOnlyOtherRevision)
            .filter(key -> !Objects.equals(settings.get(key), own.get(key)))
            .map(key ->
                "%s is \"%s\" there and \"%s\" here"
                    .formatted(key, settings.getOrDefault(key, ""), own.getOrDefault(key, "")))
            .collect(joining(", "));
    return new RuleViolation(
        Refusal.SETTINGS_DIFFER,
        "%1$s has other failover settings in the cluster: %2$s. To use them, run mirrorctl attach %1$s --failover without these options. To change them, see mirrorctl failover --help"
            .formatted(name, differences));
  }

  private void requireHost() throws RuleViolation {
    if (!isFromHost) {
      throw new RuleViolation(
          Refusal.UNAVAILABLE,
          "only a host of the cluster may change failover settings; run the command on a host with a node");
    }
  }

  private void configure(Map<String, String> next) throws RuleViolation {
    requireHost();
    requireInUse();
    if (settings.equals(next)) {
      return;
    }
    if (draft().servesPods()) {
      throw usedByPods();
    }
    if (FailoverSettings.revisionOf(next) != revision() + 1
        || !FailoverSettings.of(next).directory().equals(draft().sharedSettings().directory())) {
      throw new RuleViolation(
          Refusal.SETTINGS_DIFFER,
          "another command has changed the failover settings meanwhile; see mirrorctl failover %s, and repeat yours"
              .formatted(name));
    }
    requireNoMove();
    for (Candidate host : draft().candidates()) {
      boolean holds = holder.filter(now -> now.host().equals(host.host())).isPresent();
      if (host.adoption().isEmpty() && (holds || host.state() == State.ONLINE)) {
        throw new RuleViolation(
            Refusal.EARLIER_RELEASE,
            "%1$s would not follow the change, because its attach service runs release 0.6; install this release on %1$s, run mirrorctl upgrade there, and restart the attach service as it advises"
                .formatted(host.host()));
      }
    }
    settings = next;
  }

  private Candidate require(String host, Optional<Candidate> found) throws RuleViolation {
    requireInUse();
    if (found.isEmpty()) {
      throw new RuleViolation(
          Refusal.UNKNOWN_HOST,
          "%s has not attached %s with --failover; the hosts that have are %s"
              .formatted(
                  host,
                  name,
                  draft().candidates().stream().map(Candidate::host).collect(joining(", "))));
    }
    return found.get();
  }

  private void requireInUse() throws RuleViolation {
    if (!draft().inUse()) {
      throw new RuleViolation(
          Refusal.NOT_IN_USE,
          "no host has attached the array with --failover; see mirrorctl attach --help");
    }
  }

  // ---- Heartbeats

  /** Applies a heartbeat, and returns whether the record must be written. */
  private boolean heartbeat(Heartbeat beat, boolean served, Instant now) throws RuleViolation {
    adoptFormerEntry(beat);
    Candidate before = entry(beat.enrollment());
    boolean wasHolder = draft().heldBy(beat.client());
    boolean delayed = before.run() == beat.run() && beat.sequence() < before.sequence();
    boolean refresh = observer.isSilentFor(before, Timeouts.STANDBY_REFRESH);
    if (!delayed) {
      // One node that lacks the array must not keep overwriting what another one has reported.
      updateCandidate(beat, before, served || (before.served() && !refresh));
    }
    if (wasHolder && beat.intent().releases()) {
      release(beat);
    } else if (wasHolder && !delayed) {
      updateHolder(beat);
    } else if (beat.intent() == Intent.STAND_BY && !delayed) {
      standBy(beat, now);
    }
    // A host acts only on a committed record, so it needs a write to learn of a change of its role.
    boolean mustCommit =
        switch (beat.intent()) {
          case WAIT, STAND_BY -> wasHolder;
          case HOLD -> !wasHolder;
          case RENEW, RELEASE, LEAVE, WITHDRAW -> true;
        };
    if (!mustCommit && !refresh && draft().equals(observer.record())) {
      return false;
    }
    if (draft().heldBy(beat.client())) {
      renewals++;
    }
    if (!delayed) {
      Candidate host = entry(beat.enrollment());
      put(
          new Candidate(
              host.host(),
              host.state(),
              host.served(),
              host.failure(),
              beat.run(),
              beat.sequence(),
              host.profile()));
    }
    return true;
  }

  private void updateCandidate(Heartbeat beat, Candidate before, boolean served)
      throws RuleViolation {
    boolean isHolder = draft().heldBy(beat.client());
    State state =
        switch (beat.intent()) {
          case STAND_BY, RELEASE -> State.ONLINE;
          case HOLD, RENEW -> isHolder ? State.ONLINE : State.OFFLINE;
          case WAIT, LEAVE -> State.OFFLINE;
          case WITHDRAW -> State.WITHDRAWN;
        };
    boolean mayRefuse =
        !isHolder && (beat.intent() == Intent.STAND_BY || beat.intent() == Intent.WAIT);
    if (mayRefuse || disagreeingWith(beat.enrollment()).isEmpty()) {
      agreeOnSettings(beat.enrollment());
    } else {
      state = State.WITHDRAWN;
    }
    Optional<Failure> failure =
        beat.running()
            ? Optional.empty()
            : beat.failure().map(reason -> new Failure(reason, true)).or(before::failure);
    put(
        new Candidate(
            before.host(),
            state,
            served,
            failure,
            before.run(),
            before.sequence(),
            beat.enrollment().profile()));
  }

  private void updateHolder(Heartbeat beat) {
    Holder before = holder.orElseThrow();
    String self = beat.enrollment().host();
    holder =
        Optional.of(
            new Holder(
                before.client(),
                self,
                before.leaseMillis(),
                beat.running(),
                beat.connected(),
                beat.inactive()));
    undoRejectedChange(beat);
    if (beat.failedMove().isPresent()
        && move.filter(planned -> planned.id() == beat.failedMove().get().id()).isPresent()) {
      failedMove = beat.failedMove();
      move = Optional.empty();
    }
    Optional<Failure> failure = draft().candidate(self).flatMap(Candidate::failure);
    if (failure.isEmpty()) {
      move = move.filter(planned -> planned.reason().cause() != Cause.FAILURE);
    } else if (move.isEmpty() && !paused && !hasFailedToHandOver()) {
      // Only a new failure moves the services to a host on which they have failed before.
      // Otherwise, a service that fails everywhere would move whenever an abstention ends.
      var reason =
          new Reason(
              Cause.FAILURE,
              "the services failed on %s: %s".formatted(self, failure.get().reason()));
      move =
          bestStandby()
              .filter(host -> host.failure().isEmpty() || beat.failure().isPresent())
              .map(host -> new Move(-1 - renewals, host.host(), true, reason, false));
    }
  }

  /** Settings that a running holder has rejected would make the next takeover fail. */
  private void undoRejectedChange(Heartbeat beat) {
    Enrollment own = beat.enrollment();
    if (isFromHost
        && beat.running()
        && isOutdated(own)
        && draft().candidate(own.host()).flatMap(draft()::obstacle).isPresent()) {
      FailoverSettings restored = FailoverSettings.of(own.settings()).withRevision(revision());
      // A holder that cannot install an undo would reject each further one too.
      if (!restored.equals(draft().sharedSettings())) {
        settings = restored.withRevision(revision() + 1).toMap();
      }
    }
  }

  /** Returns whether the holder could not stop after a failure. Such moves have negative IDs. */
  private boolean hasFailedToHandOver() {
    return failedMove.filter(failed -> failed.id() < 0).isPresent();
  }

  private Optional<Candidate> bestStandby() {
    return draft().standbys().stream()
        .min(Comparator.comparing(host -> host.failure().isPresent()));
  }

  private void release(Heartbeat beat) {
    Reason reason = beat.release().orElseThrow();
    vacancy = Optional.of(new Vacancy(holder.orElseThrow().host(), reason));
    holder = Optional.empty();
  }

  private void standBy(Heartbeat beat, Instant now) throws RuleViolation {
    if (isOutdated(beat.enrollment())) {
      return;
    }
    Candidate self = entry(beat.enrollment());
    boolean defers = self.abstains() && !draft().standbys().isEmpty();
    if (defers || !observer.runsArray()) {
      return;
    }
    boolean isDestination = move.filter(planned -> planned.to().equals(self.host())).isPresent();
    if (isDestination) {
      move = move.map(m -> new Move(m.id(), m.to(), m.force(), m.reason(), true));
    }
    if (mayAcquire(self.host(), isDestination)) {
      if (hasLostHolder()) {
        // The cause of earlier failures may have been repaired, so each host gets one more attempt.
        hosts.replaceAll((_, host) -> host.withoutAbstention());
      }
      acquire(beat, isDestination, now);
      put(self.with(Optional.empty()));
    }
  }

  /** Returns whether an array that may be acquired is free because its holder died or left. */
  private boolean hasLostHolder() {
    return vacancy.map(left -> left.reason().cause() == Cause.STOP).orElse(true);
  }

  private boolean mayAcquire(String host, boolean isDestination) {
    if (vacancy.isPresent()) {
      // After a requested move, some host must run the services even during a pause.
      return move.isPresent()
          ? isDestination
          : !paused || vacancy.get().reason().cause() == Cause.REQUEST;
    }
    boolean isOtherHost = holder.filter(silent -> !silent.host().equals(host)).isPresent();
    return observer.hasLeaseEnded()
        && (isDestination || (!paused && !(isOtherHost && observer.isHeadStart())));
  }

  private void acquire(Heartbeat beat, boolean isDestination, Instant now) {
    String host = beat.enrollment().host();
    long moveId = isDestination ? move.orElseThrow().id() : 0;
    Optional<Vacancy> left =
        holder
            .map(silent ->
                new Vacancy(
                    silent.host(),
                    new Reason(Cause.SILENCE, silent.host() + " stopped renewing its lease")))
            .or(() -> vacancy);
    lastMove = left.map(old -> new Handover(old.from(), host, old.reason(), moveId, now));
    if (!isDestination) {
      abandonMove(host + " took over instead");
    }
    move = Optional.empty();
    failedMove = failedMove.filter(_ -> !hasFailedToHandOver());
    vacancy = Optional.empty();
    term++;
    holder =
        Optional.of(new Holder(beat.client(), host, observer.newLease().toMillis(), false, false));
  }

  // ---- Commands

  private void abandonMove(String why) {
    move.filter(planned -> planned.reason().cause() == Cause.REQUEST)
        .ifPresent(planned -> failedMove = Optional.of(new FailedMove(planned.id(), why)));
    move = Optional.empty();
  }

  private void requestMove(FailoverRequest.Move request) throws RuleViolation {
    requireInUse();
    long id = request.id();
    if (move.filter(planned -> planned.id() == id).isPresent()
        || failedMove.filter(failed -> failed.id() == id).isPresent()
        || lastMove.filter(done -> done.move() == id).isPresent()) {
      return;
    }
    if (term == 0) {
      throw new RuleViolation(
          Refusal.NO_HOLDER, "no host holds %s yet; see mirrorctl status".formatted(name));
    }
    requireNoMove();
    var reason = new Reason(Cause.REQUEST, "an operator requested the move");
    String to = destination(request.to());
    requireNoTrial();
    move = Optional.of(new Move(id, to, request.force(), reason, false));
  }

  /** Only a holder whose services run can have a change undone, so a move waits for its verdict. */
  private void requireNoTrial() throws RuleViolation {
    FailoverRecord record = draft();
    Optional<Candidate> trying =
        holder
            .filter(now -> now.running() && !observer.hasLeaseEnded())
            .flatMap(now -> record.candidate(now.host()))
            .filter(host -> host.adoption().isPresent())
            .filter(host -> !record.isUpToDate(host) && record.obstacle(host).isEmpty());
    if (trying.isPresent()) {
      throw new RuleViolation(
          Refusal.SETTINGS_DIFFER,
          "%s cannot move while %s is trying changed settings; repeat the command when the change has ended"
              .formatted(name, trying.get().host()));
    }
  }

  private void requireNoMove() throws RuleViolation {
    if (move.isPresent()) {
      throw new RuleViolation(
          Refusal.MOVE_IN_PROGRESS,
          "%s is already moving to %s; wait until mirrorctl status shows the new holder"
              .formatted(name, move.get().to()));
    }
  }

  private String destination(Optional<String> requested) throws RuleViolation {
    Optional<Candidate> chosen =
        requested.isPresent()
            ? Optional.of(require(requested.get(), draft().resolve(requested.get())))
            : bestStandby();
    if (chosen.isEmpty()) {
      throw new RuleViolation(
          Refusal.NO_STANDBY,
          "%s has no standby that could take it; see mirrorctl status".formatted(name));
    }
    Candidate to = chosen.get();
    if (holder.filter(now -> now.host().equals(to.host())).isPresent()) {
      throw new RuleViolation(
          Refusal.ALREADY_THERE, "%s already holds %s".formatted(to.host(), name));
    }
    if (!draft().standbys().contains(to)) {
      String why =
          to.state() != State.ONLINE
              ? "it is offline; start it, and attach the array there"
              : to.abstains()
                  ? "the services have failed there (%s); fix that, and run: mirrorctl failover %s --resume"
                      .formatted(to.failure().orElseThrow().reason(), name)
                  : !draft().isUpToDate(to)
                      ? "it has not installed the current settings; see mirrorctl status"
                      : "it reaches no node that serves the array; run mirrorctl status there";
      throw new RuleViolation(
          Refusal.NO_STANDBY, "%s cannot move to %s, because %s".formatted(name, to.host(), why));
    }
    return to.host();
  }

  private void pause(boolean pause) throws RuleViolation {
    requireInUse();
    if (pause && draft().servesPods()) {
      throw usedByPods(); // Their replacements could not start.
    }
    paused = pause;
    if (!pause) {
      hosts.replaceAll((_, host) -> host.with(Optional.empty()));
      failedMove = failedMove.filter(_ -> !hasFailedToHandOver());
    }
  }
}
