package io.mirrorctl.dlm.simulation;

import java.util.ArrayList;
import java.util.List;
import java.util.Optional;
import java.util.function.Consumer;

/** Faults that wait for their moment: for what nodes ask of the disks. */
final class Moments {
  /** Something that a node does. */
  enum Moment {
    /** Any request to a disk. */
    REQUEST,
    /** It writes what a client wants, and no disk has it yet. */
    WRITE,
    /** It copies between members. */
    COPYING,
    /** It copies to a member that is being filled. */
    FILLING,
    /** It writes superblocks. */
    CHANGE,
    /** It writes the bitmap slot of another node, as in a takeover of that slot. */
    TAKEOVER,
    /** Its lease is renewed, and it has not heard of that yet. */
    RENEWAL;

    /** Whether every node comes to it all the time. */
    boolean isDaily() {
      return this == REQUEST || this == WRITE || this == RENEWAL;
    }

    /** Whether it is what somebody waits for. */
    private boolean isOf(Moment awaited) {
      return this == awaited
          || (awaited == REQUEST && this != RENEWAL)
          || (awaited == COPYING && this == FILLING);
    }
  }

  private static final class Awaited {
    private final Optional<Host> host;
    private final Moment moment;
    private final Consumer<Host> fate;
    private int left;

    private Awaited(Optional<Host> host, Moment moment, int count, Consumer<Host> fate) {
      this.host = host;
      this.moment = moment;
      this.left = count;
      this.fate = fate;
    }
  }

  /** A request and its answer are on their way for about so long, in nanoseconds. */
  private static final long SOON = 3_000_000;

  /** Too short for any request to be there. */
  private static final long AT_ONCE = 50_000;

  private final Simulation simulation;
  private final List<Awaited> awaited = new ArrayList<>();
  private boolean over;

  Moments(Simulation simulation) {
    this.simulation = simulation;
  }

  /**
   * This happens to a node soon after it has done something so many times.
   *
   * @param host that node; any node if empty
   */
  void await(Optional<Host> host, Moment moment, int count, Consumer<Host> fate) {
    if (!over) {
      awaited.add(new Awaited(host, moment, count, fate));
    }
  }

  /** A node submits a request. */
  void happens(Host host, Moment moment) {
    for (Awaited one : List.copyOf(awaited)) {
      if (moment.isOf(one.moment)
          && one.host.filter(wanted -> wanted != host).isEmpty()
          && --one.left == 0) {
        awaited.remove(one);
        SimulatedNode process = host.process();
        simulation.afterNanos(
            delay(one.moment),
            () -> {
              if (!over && process.equals(host.process())) {
                one.fate.accept(host);
              }
            });
      }
    }
  }

  private long delay(Moment moment) {
    return switch (moment) {
      case RENEWAL -> 0;
      case WRITE -> simulation.between(0, AT_ONCE);
      default -> simulation.between(0, SOON);
    };
  }

  /** Nothing that waits happens any more, nor does what somebody asks for from now on. */
  void end() {
    over = true;
    awaited.clear();
  }
}
