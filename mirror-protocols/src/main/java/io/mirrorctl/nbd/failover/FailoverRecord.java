package io.mirrorctl.nbd.failover;

import com.fasterxml.jackson.annotation.JsonInclude;
import com.fasterxml.jackson.annotation.JsonSetter;
import com.fasterxml.jackson.annotation.Nulls;
import com.google.common.collect.ImmutableSortedMap;
import java.time.Instant;
import java.util.ArrayList;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.UUID;

/**
 * The state of automatic failover for one array, which the nodes keep in ZooKeeper. A
 * <em>candidate</em> is a host that may run the array's services, and the <em>holder</em> is the
 * candidate that runs them now.
 *
 * <p>This record is stored as JSON, so a method named {@code isX} or {@code getX} would add a key.
 *
 * @param name the array's name, or an empty string if no host has enrolled yet
 * @param settings the stored form of the {@link FailoverSettings}
 * @param term the number of holders so far
 * @param renewals a counter that changes with every renewal of the lease
 * @param vacancy why there is no holder; empty if there is one, or if there has never been one
 * @param hosts the candidates and the hosts that have recently withdrawn, sorted by name
 * @param paused whether an operator has suspended takeovers
 * @param move the move in progress; while there is no holder, it reserves the array for its
 *     destination
 * @param failedMove the last move that could not be made
 * @param lastMove the last change of holder
 */
public record FailoverRecord(
    String name,
    Map<String, String> settings,
    long term,
    long renewals,
    Optional<Holder> holder,
    Optional<Vacancy> vacancy,
    List<Candidate> hosts,
    boolean paused,
    Optional<Move> move,
    Optional<FailedMove> failedMove,
    Optional<Handover> lastMove) {

  /** The state of an array that has no stored record. */
  public static final FailoverRecord NONE =
      new FailoverRecord(
          "",
          Map.of(),
          0,
          0,
          Optional.empty(),
          Optional.empty(),
          List.of(),
          false,
          Optional.empty(),
          Optional.empty(),
          Optional.empty());

  public FailoverRecord {
    settings = ImmutableSortedMap.copyOf(settings);
    hosts = List.copyOf(hosts);
  }

  /**
   * The candidate that has the lease.
   *
   * @param client the ID with which it attaches the array; an ID holds the lease for one term only
   * @param leaseMillis how long the lease lasts after a renewal was sent
   * @param running whether it has started its services
   * @param connected whether its attachment has a working connection to a node
   * @param inactive the units that do not run, although it has started them
   */
  public record Holder(
      UUID client,
      String host,
      long leaseMillis,
      boolean running,
      boolean connected,
      @JsonInclude(JsonInclude.Include.NON_EMPTY) @JsonSetter(nulls = Nulls.AS_EMPTY)
          List<InactiveUnit> inactive) {
    public Holder(UUID client, String host, long leaseMillis, boolean running, boolean connected) {
      this(client, host, leaseMillis, running, connected, List.of());
    }

    /** Returns whether each unit runs, or is a one-shot service that has finished. */
    public boolean servicesRun() {
      return running
          && inactive.stream().allMatch(unit -> unit.state() == InactiveUnit.State.EXITED);
    }
  }

  /**
   * A host that has enrolled.
   *
   * @param served whether the node that it last used serves the array
   * @param run identifies the series to which {@code sequence} belongs
   * @param sequence the number of its last recorded heartbeat
   */
  public record Candidate(
      String host,
      State state,
      boolean served,
      Optional<Failure> failure,
      long run,
      long sequence,
      @JsonInclude(JsonInclude.Include.NON_ABSENT) Optional<HostProfile> profile) {
    public Candidate(
        String host,
        State state,
        boolean served,
        Optional<Failure> failure,
        long run,
        long sequence) {
      this(host, state, served, failure, run, sequence, Optional.empty());
    }

    /** Returns the kernel's host name, unless that is what identifies this entry. */
    public Optional<String> kernelName() {
      return profile.flatMap(HostProfile::kernelName);
    }

    /** Returns empty for a supervisor of release 0.6. */
    public Optional<HostProfile.Adoption> adoption() {
      return profile.flatMap(HostProfile::adoption);
    }

    /** Returns whether this host leaves the array to others because of a recent failure. */
    public boolean abstains() {
      return failure.filter(Failure::abstains).isPresent();
    }

    Candidate with(State next) {
      return new Candidate(host, next, served, failure, run, sequence, profile);
    }

    Candidate with(Optional<Failure> next) {
      return new Candidate(host, state, served, next, run, sequence, profile);
    }

    Candidate withoutAbstention() {
      return with(failure.map(recent -> new Failure(recent.reason(), false)));
    }

    Candidate renamed(String name) {
      return new Candidate(name, state, served, failure, run, sequence, profile);
    }
  }

  /** The state of a candidate. */
  public enum State {
    /** The host sends heartbeats, and is willing to run the services. */
    ONLINE,
    /** The host is silent, is shutting down, or has detached the array. */
    OFFLINE,
    /** The host is no longer a candidate. Its entry only keeps delayed heartbeats from counting. */
    WITHDRAWN
  }

  /**
   * A failure of the mount or a service on one host.
   *
   * @param abstains whether the failure is so recent that the host takes the array only if it has
   *     no holder and no standby
   */
  public record Failure(String reason, boolean abstains) {}

  /** The reason why a holder lost or released the array. */
  public enum Cause {
    /** The holder stopped renewing its lease. */
    SILENCE,
    /** An operator requested a move. */
    REQUEST,
    /** The mount or a service failed. */
    FAILURE,
    /** The holder could not use the array. */
    NO_ACCESS,
    /** The holder shut down, or detached the array. */
    STOP
  }

  /** A cause, and a human-readable explanation that names the host. */
  public record Reason(Cause cause, String detail) {}

  /** The release of the array by the host {@code from}. */
  public record Vacancy(String from, Reason reason) {}

  /**
   * A planned move.
   *
   * @param force whether the holder kills processes that keep the file system busy
   * @param accepted whether the destination has responded; the holder stops nothing before that
   */
  public record Move(long id, String to, boolean force, Reason reason, boolean accepted) {}

  /** A move that was abandoned, with a human-readable reason. */
  public record FailedMove(long id, String reason) {}

  /**
   * A change of holder.
   *
   * @param move the ID of the planned move that it completed, or 0
   * @param time when it happened, according to one node's clock; for display only
   */
  public record Handover(String from, String to, Reason reason, long move, Instant time) {}

  /** Returns the hosts that may run the services, including the holder and offline hosts. */
  public List<Candidate> candidates() {
    return hosts.stream().filter(host -> host.state() != State.WITHDRAWN).toList();
  }

  /** Returns the candidate with the given host name. */
  public Optional<Candidate> candidate(String host) {
    return candidates().stream().filter(one -> one.host().equals(host)).findFirst();
  }

  /**
   * Returns the candidate that an operator means by a name. Unless it is ambiguous, that can also
   * be the kernel's host name, with or without its domain.
   */
  public Optional<Candidate> resolve(String name) {
    List<Candidate> matches =
        candidates().stream()
            .filter(one -> (one.kernelName().orElse(one.host()) + ".").startsWith(name + "."))
            .toList();
    return candidate(name).or(() -> matches.stream().findFirst().filter(_ -> matches.size() == 1));
  }

  /** Returns the settings that the candidates share. */
  public FailoverSettings sharedSettings() {
    return FailoverSettings.of(settings);
  }

  /** Returns whether a host has installed the latest change of the settings. */
  public boolean isUpToDate(Candidate host) {
    return host.adoption().map(HostProfile.Adoption::installed).orElse(0L)
        >= FailoverSettings.revisionOf(settings);
  }

  /** Returns why a host cannot install the latest change of the settings, if it has said so. */
  public Optional<String> obstacle(Candidate host) {
    return host.adoption()
        .flatMap(HostProfile.Adoption::obstacle)
        .filter(one -> one.revision() == FailoverSettings.revisionOf(settings))
        .map(HostProfile.Obstacle::reason);
  }

  /**
   * Returns the arguments of {@code mirrorctl attach ARRAY} that make a host a candidate. If the
   * host's own options are unknown, it gets only the mount options of another candidate.
   */
  public List<String> attachArguments(String host) {
    List<String> words = new ArrayList<>(sharedSettings().arguments());
    words.addAll(optionsFor(host));
    return words;
  }

  /** Returns the mount options among the {@link #attachArguments} of a host. */
  public Optional<String> mountOptions(String host) {
    return HostProfile.mountOptions(optionsFor(host)).stream().skip(1).findFirst();
  }

  private List<String> optionsFor(String host) {
    return candidate(host)
        .flatMap(Candidate::profile)
        .map(HostProfile::options)
        .or(() ->
            candidates().stream()
                .flatMap(one -> one.profile().stream())
                .findFirst()
                .map(other -> HostProfile.mountOptions(other.options())))
        .orElse(List.of());
  }

  /** Returns the candidates to which the array could move now. */
  public List<Candidate> standbys() {
    return successors().stream().filter(one -> !one.abstains()).toList();
  }

  /** Returns the candidates that could replace a lost holder, if takeovers were not paused. */
  public List<Candidate> successors() {
    return hosts.stream()
        .filter(one -> one.state() == State.ONLINE && one.served() && isUpToDate(one))
        .filter(one -> holder.filter(now -> now.host().equals(one.host())).isEmpty())
        .toList();
  }

  /** Returns whether the hosts hold the array for pods, which Kubernetes moves. */
  public boolean servesPods() {
    return settings.equals(FailoverSettings.FOR_PODS);
  }

  /** Returns whether the array has candidates. */
  public boolean inUse() {
    return !candidates().isEmpty();
  }

  /** Returns whether the given client is the holder. */
  public boolean heldBy(UUID client) {
    return holder.filter(now -> now.client().equals(client)).isPresent();
  }
}
