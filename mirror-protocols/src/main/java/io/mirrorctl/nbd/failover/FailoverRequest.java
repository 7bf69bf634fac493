package io.mirrorctl.nbd.failover;

import static com.google.common.base.Preconditions.checkArgument;

import com.fasterxml.jackson.annotation.JsonInclude;
import com.fasterxml.jackson.annotation.JsonSetter;
import com.fasterxml.jackson.annotation.JsonSubTypes;
import com.fasterxml.jackson.annotation.JsonTypeInfo;
import com.fasterxml.jackson.annotation.Nulls;
import com.google.common.base.Ascii;
import com.google.common.base.CharMatcher;
import com.google.common.collect.ImmutableSortedMap;
import io.mirrorctl.nbd.failover.FailoverRecord.FailedMove;
import io.mirrorctl.nbd.failover.FailoverRecord.Reason;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.UUID;

/**
 * A request to read or change the failover record of an array. Every request is idempotent, so a
 * client may send it again, or to several nodes concurrently.
 */
@JsonTypeInfo(use = JsonTypeInfo.Id.NAME, property = "request")
@JsonSubTypes({
  @JsonSubTypes.Type(value = FailoverRequest.Read.class, name = "read"),
  @JsonSubTypes.Type(value = FailoverRequest.Enroll.class, name = "enroll"),
  @JsonSubTypes.Type(value = FailoverRequest.Withdraw.class, name = "withdraw"),
  @JsonSubTypes.Type(value = FailoverRequest.Move.class, name = "move"),
  @JsonSubTypes.Type(value = FailoverRequest.Pause.class, name = "pause"),
  @JsonSubTypes.Type(value = FailoverRequest.Configure.class, name = "configure"),
  @JsonSubTypes.Type(value = FailoverRequest.CheckRelease.class, name = "check-release"),
  @JsonSubTypes.Type(value = FailoverRequest.Heartbeat.class, name = "heartbeat")
})
public sealed interface FailoverRequest {
  /** Returns the UUID of the array. */
  UUID array();

  /**
   * A host's wish to be a candidate.
   *
   * @param name the array's name
   * @param host the host's name in the cluster
   * @param settings the options on which all candidates must agree, by the names that users type
   */
  record Enrollment(
      UUID array,
      String name,
      String host,
      Map<String, String> settings,
      @JsonInclude(JsonInclude.Include.NON_ABSENT) Optional<HostProfile> profile) {
    private static final int MAX_NAME_CHARS = 255;
    private static final int MAX_SETTINGS_CHARS = 4096;

    public Enrollment(UUID array, String name, String host, Map<String, String> settings) {
      this(array, name, host, settings, Optional.empty());
    }

    public Enrollment {
      checkArgument(
          !host.isEmpty() && Math.max(host.length(), name.length()) <= MAX_NAME_CHARS,
          "the names of the host and the array must have 1 to %s characters",
          MAX_NAME_CHARS);
      settings = checkedCopy(settings);
    }

    private static Map<String, String> checkedCopy(Map<String, String> settings) {
      checkArgument(
          settings.toString().length() <= MAX_SETTINGS_CHARS,
          "the failover settings may have at most %s characters",
          MAX_SETTINGS_CHARS);
      return ImmutableSortedMap.copyOf(settings);
    }

    boolean servesPods() {
      return settings.equals(FailoverSettings.FOR_PODS);
    }

    long revision() {
      return FailoverSettings.revisionOf(settings);
    }

    /** Returns the enrollment of a host that has the given settings. */
    Enrollment with(Map<String, String> next, Optional<HostProfile.Obstacle> obstacle) {
      var adoption = new HostProfile.Adoption(FailoverSettings.revisionOf(next), obstacle);
      return new Enrollment(array, name, host, next, profile.map(own -> own.with(adoption)));
    }
  }

  /** Reads the record. The result is {@link FailoverRecord#NONE} if there is none. */
  record Read(UUID array) implements FailoverRequest {}

  /** Adds a candidate, which is offline until its first heartbeat. */
  record Enroll(Enrollment enrollment) implements FailoverRequest {
    @Override
    public UUID array() {
      return enrollment.array();
    }
  }

  /** Removes a candidate. A host that still sends heartbeats enrolls again. */
  record Withdraw(UUID array, String host) implements FailoverRequest {}

  /**
   * Starts a planned move.
   *
   * @param id a random positive number, by which the record refers to this move
   * @param to the destination; if empty, the node chooses a standby
   */
  record Move(UUID array, long id, Optional<String> to, boolean force) implements FailoverRequest {}

  /** Suspends takeovers, or resumes them and clears all failures. */
  record Pause(UUID array, boolean paused) implements FailoverRequest {}

  /**
   * Changes the settings, and requires what {@link CheckRelease} does.
   *
   * @param settings the {@link FailoverSettings}, with the revision that follows the record's
   */
  record Configure(UUID array, Map<String, String> settings) implements FailoverRequest {
    public Configure {
      settings = Enrollment.checkedCopy(settings);
    }
  }

  /** Reads the record, and is refused while the cluster has a node of release 0.6. */
  record CheckRelease(UUID array) implements FailoverRequest {}

  /**
   * A request of a peer that has not proven to be a host of the cluster. It cannot choose what
   * other hosts run. Only the node creates this form, so it has no encoding.
   */
  record FromOutside(FailoverRequest request) implements FailoverRequest {
    @Override
    public UUID array() {
      return request.array();
    }
  }

  /** What the sender of a heartbeat wants. */
  enum Intent {
    /** To remain a candidate without acquiring the array. */
    WAIT,
    /** To acquire the array if the rules allow it. */
    STAND_BY,
    /** To learn of changes between two renewals. */
    HOLD,
    /** To extend the lease. */
    RENEW,
    /** To end this client's lease, if it has one. The client ID is never used again. */
    RELEASE,
    /** To release, and to go offline. */
    LEAVE,
    /** To release, and to stop being a candidate. */
    WITHDRAW;

    boolean releases() {
      return this == RELEASE || this == LEAVE || this == WITHDRAW;
    }
  }

  /**
   * The periodic message of a candidate.
   *
   * @param run identifies a series of heartbeats, which ends when the host reboots
   * @param sequence grows within a run, so that a delayed heartbeat does not undo a later one
   * @param running whether the host has started its services
   * @param connected whether its attachment has a working connection to a node
   * @param failure a failure that is not known to be recorded yet
   * @param failedMove the last move for which the host could not release the array
   * @param release the reason for a release
   * @param inactive the units that do not run, although the host has started them; after a failure,
   *     those that it has stopped as a result
   */
  record Heartbeat(
      Enrollment enrollment,
      UUID client,
      long run,
      long sequence,
      Intent intent,
      boolean running,
      boolean connected,
      Optional<String> failure,
      Optional<FailedMove> failedMove,
      Optional<Reason> release,
      @JsonInclude(JsonInclude.Include.NON_EMPTY) @JsonSetter(nulls = Nulls.AS_EMPTY)
          List<InactiveUnit> inactive)
      implements FailoverRequest {
    private static final int MAX_TEXT_CHARS = 1000;

    public Heartbeat(
        Enrollment enrollment,
        UUID client,
        long run,
        long sequence,
        Intent intent,
        boolean running,
        boolean connected,
        Optional<String> failure,
        Optional<FailedMove> failedMove,
        Optional<Reason> release) {
      this(
          enrollment,
          client,
          run,
          sequence,
          intent,
          running,
          connected,
          failure,
          failedMove,
          release,
          List.of());
    }

    public Heartbeat {
      inactive = List.copyOf(inactive);
      checkArgument(release.isPresent() || !intent.releases(), "a release must have a reason");
      failure = failure.map(Heartbeat::oneLine);
      failedMove = failedMove.map(move -> new FailedMove(move.id(), oneLine(move.reason())));
      release = release.map(reason -> new Reason(reason.cause(), oneLine(reason.detail())));
    }

    static String oneLine(String text) {
      return Ascii.truncate(
          CharMatcher.javaIsoControl().replaceFrom(text, ' '), MAX_TEXT_CHARS, "...");
    }

    @Override
    public UUID array() {
      return enrollment.array();
    }
  }
}
