package io.mirrorctl.scsi;

import java.util.ArrayList;
import java.util.List;
import java.util.Map;
import java.util.TreeMap;

/**
 * A reference model of asymmetric logical unit access (ALUA) for two heads, using the codes on the
 * wire. The model follows the tables of SPC-4 line by line, and uses no production code.
 */
final class PortGroupsModel {
  private static final int OPTIMIZED = 0;
  private static final int STANDBY = 2;
  private static final int UNAVAILABLE = 3;
  private static final int TRANSITIONING = 0xf;

  /** The opcodes and service actions that each access state accepts. */
  private static final Map<Integer, List<String>> ACCEPTED =
      Map.of(
          STANDBY,
          List.of(
              "12", "a0", "03", // identification
              "1a", "5a", "15", "55", "4d", "1d", // settings and diagnostics
              "5e/0", "5e/1", "5e/2", "5e/3", "16", "17", // reservations
              "5f/0", "5f/1", "5f/2", "5f/3", "5f/4", "5f/5", "5f/6", "a3/a", "a3/c", "a4/a"),
          UNAVAILABLE,
          List.of("12", "a0", "03", "a3/a", "a3/c", "a4/a"),
          TRANSITIONING,
          List.of("12", "a0", "03", "a3/a", "a3/c"));

  private final int nonMasterState;

  /** The access state that is forced on head 1 or 2, overriding its normal state. */
  private final Map<Integer, Integer> forced = new TreeMap<>();

  private int master = 1;
  private int preferred;

  /**
   * The last state of each head that was reported to initiators. The next field holds the last
   * state other than transitioning.
   */
  private final int[] reported = new int[3];

  private final int[] settled = new int[3];

  /** The pending unit attentions of the initiators at heads 1 and 2. */
  final Map<Integer, List<String>> attentions =
      new TreeMap<>(Map.of(1, new ArrayList<>(), 2, new ArrayList<>()));

  PortGroupsModel(int nonMasterState) {
    this.nonMasterState = nonMasterState;
    for (int head = 1; head <= 2; head++) {
      reported[head] = state(head);
      settled[head] = state(head);
    }
  }

  static boolean accepts(int state, String command) {
    return !ACCEPTED.containsKey(state) || ACCEPTED.get(state).contains(command);
  }

  private int state(int head) {
    return forced.getOrDefault(head, head == master ? OPTIMIZED : nonMasterState);
  }

  void force(int head, int state) {
    forced.put(head, state);
  }

  void free(int head) {
    forced.remove(head);
  }

  /**
   * Records that a command has reached the unit, and queues a unit attention for each head whose
   * state has changed.
   */
  private void queueAttentions(int by) {
    for (int head = 1; head <= 2; head++) {
      int now = state(head);
      if (now != reported[head]) {
        String attention = now == settled[head] ? "6/2a07" : "6/2a06";
        for (int who = 1; who <= 2; who++) {
          if (who != by && !attentions.get(who).contains(attention)) {
            attentions.get(who).add(attention);
          }
        }
      }
      reported[head] = now;
      settled[head] = now == TRANSITIONING ? settled[head] : now;
    }
  }

  /**
   * Returns the outcome of a command that has no other effect, for the initiator at the given head.
   */
  String execute(int head, String command) {
    queueAttentions(0);
    boolean accepted = accepts(state(head), command);
    if (!attentions.get(head).isEmpty()) {
      return attentions.get(head).removeFirst();
    }
    return accepted
        ? "GOOD"
        : "2/04" + Map.of(TRANSITIONING, "0a", STANDBY, "0b", UNAVAILABLE, "0c").get(state(head));
  }

  /** Returns the response to REPORT TARGET PORT GROUPS, in hexadecimal. */
  String report(boolean extended) {
    String groups = "";
    for (int head = 1; head <= 2; head++) {
      int first = state(head) + (head == preferred ? 0x80 : 0);
      groups += "%02x8f%04x00000001%08x".formatted(first, head, head);
    }
    return extended ? "0000001c103c0000" + groups : "00000018" + groups;
  }

  /**
   * Executes SET TARGET PORT GROUPS for one group, from an initiator that has no pending unit
   * attention.
   */
  String set(int by, int head, int state) {
    if (state > UNAVAILABLE) {
      return "5/2600";
    }
    // Try the head itself first if it is to become optimized, and otherwise the current master.
    int first = state == OPTIMIZED ? head : state(1) <= state(2) ? 1 : 2;
    for (int candidate : new int[] {first, 3 - first}) {
      int then = forced.getOrDefault(head, head == candidate ? OPTIMIZED : nonMasterState);
      if (!forced.containsKey(candidate) && then == state) {
        master = candidate;
        preferred = candidate;
        queueAttentions(by);
        return "GOOD";
      }
    }
    return state == OPTIMIZED && forced.containsKey(head) ? "4/670a" : "5/2600";
  }
}
