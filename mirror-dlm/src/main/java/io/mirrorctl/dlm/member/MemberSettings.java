package io.mirrorctl.dlm.member;

import io.mirrorctl.core.env.Api;
import io.mirrorctl.core.env.Timeouts;
import java.time.Duration;
import java.util.Collections;
import java.util.Map;
import java.util.SortedMap;
import java.util.TreeMap;
import java.util.function.Consumer;
import java.util.regex.Pattern;

/**
 * The settings with which a node joins a cluster.
 *
 * @param node the configured, permanent node number, 1 to {@code maxNodes}
 * @param maxNodes the highest node number; must be the same on all nodes
 * @param version the version of the protocol between the nodes; must be the same on all nodes
 * @param parameters further values that must be the same on all nodes; a key consists of lowercase
 *     letters, digits, dots and dashes, and a value is a single line
 * @param heartbeat the heartbeat that applies if this node is the first member; otherwise the node
 *     inherits the cluster's heartbeat
 * @param ioMargin how long submitted I/O may still take effect after the lease has expired; must be
 *     the same on all nodes
 * @param stageLimit the time limit for a member to complete one stage of a regroup (a membership
 *     change); a slower member is ejected
 * @param arbitrationTimeout the time limit for the arbiter's response; a timeout counts as a
 *     refusal
 * @param equaliser the minimum delay between asking the arbiter and accepting its approval. The
 *     delay does not apply to the quorum owner, so the quorum owner wins if the arbiter would
 *     approve either side
 * @param fenceRetry how long to wait before calling a fence agent again after it responded "not
 *     yet"
 */
@Api
public record MemberSettings(
    int node,
    int maxNodes,
    int version,
    SortedMap<String, String> parameters,
    Heartbeat heartbeat,
    Duration ioMargin,
    Duration stageLimit,
    Duration arbitrationTimeout,
    Duration equaliser,
    Duration fenceRetry) {

  /**
   * The version of the stored records and the protocols between nodes. This version also covers the
   * records and protocols of the packages that build on the membership package.
   */
  public static final int CURRENT_VERSION = 1;

  static final int MAX_NODES = 1024;

  /**
   * The time allowed for cleanup when a node's cluster membership ends. This time does not include
   * the wait for outstanding I/O.
   */
  private static final Duration SHUTDOWN_ALLOWANCE = Duration.ofSeconds(8);

  private static final Pattern KEY = Pattern.compile("[a-z0-9.-]{1,64}");
  private static final Pattern VALUE = Pattern.compile("[^\\p{Cntrl}]{0,256}");

  public MemberSettings {
    if (maxNodes < 1 || maxNodes > MAX_NODES) {
      throw new IllegalArgumentException(
          "the highest node number is %d; it must be 1 to %d".formatted(maxNodes, MAX_NODES));
    }
    if (node < 1 || node > maxNodes) {
      throw new IllegalArgumentException(
          "the node number is %d; it must be 1 to %d".formatted(node, maxNodes));
    }
    parameters.forEach((key, value) -> {
      if (!KEY.matcher(key).matches() || !VALUE.matcher(value).matches()) {
        throw new IllegalArgumentException(
            "parameter \"%s\" with value \"%s\": a key must be 1 to 64 lowercase letters, digits, dots"
                    .formatted(key, value)
                + " and dashes, and a value must be one line of at most 256 characters");
      }
    });
    checkPositive("I/O margin", ioMargin);
    checkPositive("stage limit", stageLimit);
    checkPositive("arbitration timeout", arbitrationTimeout);
    checkPositive("fence retry", fenceRetry);
    if (equaliser.isNegative() || equaliser.compareTo(arbitrationTimeout) >= 0) {
      throw new IllegalArgumentException(
          "the arbitration delay (equaliser) is %d ms; it must be less than the arbitration timeout, %d ms"
              .formatted(equaliser.toMillis(), arbitrationTimeout.toMillis()));
    }
    parameters = Collections.unmodifiableSortedMap(new TreeMap<>(parameters));
  }

  private static void checkPositive(String what, Duration time) {
    if (time.isNegative() || time.isZero()) {
      throw new IllegalArgumentException("the " + what + " must be greater than zero");
    }
  }

  /** Returns the default settings for the given node number. */
  public static MemberSettings of(int node) {
    return new MemberSettings(
        node,
        64,
        CURRENT_VERSION,
        Collections.emptySortedMap(),
        Heartbeat.DEFAULT,
        Duration.ofSeconds(1),
        Timeouts.PEER_RESPONSE,
        Duration.ofSeconds(60),
        Duration.ofSeconds(7),
        Duration.ofSeconds(5));
  }

  /** Returns a copy with the given heartbeat. */
  public MemberSettings with(Heartbeat other) {
    return copyWith(draft -> draft.heartbeat = other);
  }

  /** Returns a copy with the given parameters. */
  public MemberSettings with(Map<String, String> other) {
    return copyWith(draft -> draft.parameters = new TreeMap<>(other));
  }

  /**
   * Returns a copy with the given I/O margin. The margin is the time after the lease expires during
   * which I/O might still take effect.
   */
  public MemberSettings withIoMargin(Duration other) {
    return copyWith(draft -> draft.ioMargin = other);
  }

  /** Returns a copy with the given time limits for arbitration. */
  public MemberSettings withArbitration(Duration timeout, Duration otherEqualiser) {
    return copyWith(draft -> {
      draft.arbitrationTimeout = timeout;
      draft.equaliser = otherEqualiser;
    });
  }

  /** Returns a copy with the given time limit for a stage of a regroup. */
  public MemberSettings withStageLimit(Duration other) {
    return copyWith(draft -> draft.stageLimit = other);
  }

  /**
   * Returns how long the event loop must keep running after {@link Membership#close}. The
   * membership uses the loop to end its session.
   */
  public Duration lastTasks() {
    return ioMargin.multipliedBy(2).plus(SHUTDOWN_ALLOWANCE);
  }

  /** Returns the settings that must be the same on all nodes, keyed by name. */
  SortedMap<String, String> sharedParameters() {
    var all = new TreeMap<>(parameters);
    all.put("mirrorctl.version", Integer.toString(version));
    all.put("mirrorctl.max-nodes", Integer.toString(maxNodes));
    all.put("mirrorctl.io-margin-millis", Long.toString(ioMargin.toMillis()));
    return all;
  }

  private MemberSettings copyWith(Consumer<Draft> change) {
    var draft = new Draft();
    change.accept(draft);
    return new MemberSettings(
        node,
        maxNodes,
        version,
        draft.parameters,
        draft.heartbeat,
        draft.ioMargin,
        draft.stageLimit,
        draft.arbitrationTimeout,
        draft.equaliser,
        fenceRetry);
  }

  /** A mutable copy of the settings, initialized with the values of the enclosing instance. */
  private final class Draft {
    SortedMap<String, String> parameters = parameters();
    Heartbeat heartbeat = heartbeat();
    Duration ioMargin = ioMargin();
    Duration stageLimit = stageLimit();
    Duration arbitrationTimeout = arbitrationTimeout();
    Duration equaliser = equaliser();
  }
}
