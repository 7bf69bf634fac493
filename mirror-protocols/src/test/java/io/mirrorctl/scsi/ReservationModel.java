package io.mirrorctl.scsi;

import java.util.ArrayList;
import java.util.List;
import java.util.Map;
import java.util.TreeMap;
import java.util.TreeSet;

/**
 * A reference model of persistent reservations, in which nexuses are numbers. The model follows the
 * tables of SPC-4 line by line, and uses no production code.
 */
final class ReservationModel {
  private static final int REGISTER = 0;
  private static final int RESERVE = 1;
  private static final int RELEASE = 2;
  private static final int CLEAR = 3;
  private static final int IGNORE = 6;

  private static final String GOOD = "GOOD";
  private static final String CONFLICT = "RESERVATION_CONFLICT";

  final Map<Integer, Long> keys = new TreeMap<>();

  /** The pending unit attentions of each nexus. */
  final Map<Integer, List<String>> attentions = new TreeMap<>();

  /** The reservation type, or 0 if there is no reservation. */
  int type;

  /** The holder of a reservation of types 1 to 6. */
  int holder;

  int generation;

  /**
   * Executes a command and returns its outcome.
   *
   * @param others the other nexuses of the same initiator that the command also registers
   *     (ALL_TG_PT)
   */
  String execute(
      int nexus, List<Integer> others, int action, int wantedType, long key, long actionKey) {
    boolean registered = keys.containsKey(nexus);
    if (action == IGNORE) {
      return register(nexus, others, actionKey);
    }
    if (action == REGISTER && (registered ? keys.get(nexus) == key : key == 0)) {
      for (int other : others) {
        if (keys.containsKey(other) && keys.get(other) != key) {
          return CONFLICT;
        }
      }
      return register(nexus, others, actionKey);
    }
    if (!registered || keys.get(nexus) != key) {
      return CONFLICT;
    }
    return switch (action) {
      case RESERVE -> reserve(nexus, wantedType);
      case RELEASE -> release(nexus, wantedType);
      case CLEAR -> clear(nexus);
      default -> preempt(nexus, wantedType, actionKey);
    };
  }

  private String clear(int nexus) {
    generation++;
    type = 0;
    for (int other : keys.keySet()) {
      queueAttention(other, nexus, "2a03");
    }
    keys.clear();
    return GOOD;
  }

  private String register(int nexus, List<Integer> others, long newKey) {
    List<Integer> all = new ArrayList<>(others);
    all.add(nexus);
    if (newKey != 0) {
      all.forEach(one -> keys.put(one, newKey));
      generation++;
      return GOOD;
    }
    if (!keys.keySet().removeAll(all)) {
      return GOOD;
    }
    generation++;
    if (type == 7 || type == 8) {
      if (keys.isEmpty()) {
        type = 0;
      }
    } else if (type != 0 && all.contains(holder)) {
      if (type == 5 || type == 6) {
        for (int other : keys.keySet()) {
          queueAttention(other, nexus, "2a04");
        }
      }
      type = 0;
    }
    return GOOD;
  }

  private String reserve(int nexus, int wantedType) {
    if (!isType(wantedType)) {
      return "5/2400";
    }
    if (type == 0) {
      type = wantedType;
      holder = nexus;
      return GOOD;
    }
    return holds(nexus) && type == wantedType ? GOOD : CONFLICT;
  }

  private String release(int nexus, int wantedType) {
    if (!holds(nexus)) {
      return GOOD;
    }
    if (type != wantedType) {
      return "5/2604";
    }
    if (type >= 5) {
      for (int other : keys.keySet()) {
        queueAttention(other, nexus, "2a04");
      }
    }
    type = 0;
    return GOOD;
  }

  private String preempt(int nexus, int wantedType, long victim) {
    boolean allHold = type == 7 || type == 8;
    if (victim == 0) {
      if (!allHold) {
        return "5/2600";
      }
      if (!isType(wantedType)) {
        return "5/2400";
      }
      for (int other : new TreeSet<>(keys.keySet())) {
        if (other != nexus) {
          keys.remove(other);
          queueAttention(other, nexus, "2a05");
        }
      }
      type = wantedType;
      holder = nexus;
      generation++;
      return GOOD;
    }
    if (!keys.containsValue(victim)) {
      return CONFLICT;
    }
    boolean preemptsHolder = type != 0 && !allHold && keys.get(holder) == victim;
    if (preemptsHolder && !isType(wantedType)) {
      return "5/2400";
    }
    for (int other : new TreeSet<>(keys.keySet())) {
      if (keys.get(other) == victim && !(preemptsHolder && other == nexus)) {
        keys.remove(other);
        queueAttention(other, nexus, "2a05");
      }
    }
    if (preemptsHolder) {
      if (type != wantedType) {
        for (int other : keys.keySet()) {
          queueAttention(other, nexus, "2a04");
        }
      }
      type = wantedType;
      holder = nexus;
    }
    if (keys.isEmpty()) {
      type = 0;
    }
    generation++;
    return GOOD;
  }

  private void queueAttention(int other, int cause, String attention) {
    if (other != cause) {
      attentions.computeIfAbsent(other, o -> new ArrayList<>()).add(attention);
    }
  }

  private static boolean isType(int code) {
    return code == 1 || code == 3 || code == 5 || code == 6 || code == 7 || code == 8;
  }

  private boolean holds(int nexus) {
    return switch (type) {
      case 0 -> false;
      case 7, 8 -> keys.containsKey(nexus);
      default -> holder == nexus;
    };
  }

  boolean mayRead(int nexus) {
    return switch (type) {
      case 0, 1, 5, 7 -> true;
      case 3 -> holder == nexus;
      default -> keys.containsKey(nexus);
    };
  }

  boolean mayWrite(int nexus) {
    return switch (type) {
      case 0 -> true;
      case 1, 3 -> holder == nexus;
      default -> keys.containsKey(nexus);
    };
  }
}
