package io.mirrorctl.node.answer;

import com.google.common.base.Ascii;
import java.util.Arrays;

/**
 * A state as a node reports it. Reports carry the state as a string, because their records are
 * released and a later release may add states. Code produces and tests those strings only through
 * the constants here. The name of a constant determines its JSON value, so it must not change.
 */
public sealed interface ReportedState {
  /** Returns the name of the constant. */
  String name();

  /** Returns the value in reports, such as {@code in-sync}. */
  default String word() {
    return Ascii.toLowerCase(name()).replace('_', '-');
  }

  /** Returns whether a value from a report denotes this state. */
  default boolean matches(String reported) {
    return word().equals(reported);
  }

  /** The state of an array on one node. */
  enum OfArray implements ReportedState {
    CLEAN,
    ACTIVE,
    RESYNCING,
    DEGRADED,
    RECOVERING,
    FAILED,
    HALTED,
    PATH_LOST,
    WAITING,
    INCOMPLETE,
    DEMOTED
  }

  /** The state of a member disk. */
  enum OfMember implements ReportedState {
    IN_SYNC,
    RECOVERING,
    REPLACING,
    SPARE,
    FAULTY
  }

  /** The state of a node's bitmap slot. */
  enum OfSlot implements ReportedState {
    ACTIVE,
    NEEDS_TAKEOVER
  }

  /** The work that an array's sync thread performs. */
  enum OfSync implements ReportedState {
    RESYNC,
    RECOVERY,
    CHECK,
    REPAIR,
    CHECKSUMS
  }

  /** The state of a LUN. */
  enum OfLun implements ReportedState {
    READY,
    WAITING,
    LOST,
    FOREIGN;

    /** Returns the reported state. A state of a later release counts as {@link #WAITING}. */
    public static OfLun of(String reported) {
      return Arrays.stream(values()).filter(one -> one.matches(reported)).findAny().orElse(WAITING);
    }
  }

  /** The states of a node, a head or an interlink that clients act on. */
  enum OfPeer implements ReportedState {
    UP,
    DOWN
  }
}
