package io.mirrorctl.cluster.simulation;

import io.mirrorctl.core.block.FenceableDevice.FenceResult;
import io.mirrorctl.core.block.ReservationFencedDisk;
import io.mirrorctl.core.block.ReservationKey;
import io.mirrorctl.core.block.SharedLun;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.dlm.simulation.SimulatedNode;
import io.mirrorctl.dlm.simulation.Simulation;
import java.io.IOException;
import java.nio.ByteBuffer;
import java.time.Duration;
import java.util.ArrayList;
import java.util.HashMap;
import java.util.HashSet;
import java.util.List;
import java.util.Map;
import java.util.Set;
import java.util.UUID;
import java.util.function.BiFunction;

/**
 * A simulation in which nodes that write to one disk with reservations are killed, paused, leave
 * and rejoin. A fenced node must not write again, and a node that was not fenced must be able to
 * write. The result describes the violated check, or is null if all checks passed.
 */
public final class ReservedDiskSimulation implements BiFunction<String, Long, String> {
  private static final UUID CLUSTER = new UUID(1, 2);
  private static final Duration LENGTH = Duration.ofMillis(1500);
  private static final Duration RECOVERY_TIMEOUT = Duration.ofSeconds(12);

  /** A node that stalls for this long is removed from the cluster. */
  private static final Duration LEASE = Duration.ofMillis(60);

  /** An incarnation of a node. */
  private record Id(int node, long incarnation) {
    @Override
    public String toString() {
      return "n%d.%d".formatted(node, incarnation);
    }
  }

  private Simulation simulation;
  private int nodes;
  private SharedLun lun;
  private final List<Host> hosts = new ArrayList<>();

  /** The current cluster members by node, and all former members that are not fenced yet. */
  private final Map<Integer, Id> members = new HashMap<>();

  private final Set<Id> unfenced = new HashSet<>();
  private final Set<Id> fenced = new HashSet<>();
  private long incarnations;
  private int writes;
  private boolean faultsStopped;

  @Override
  public String apply(String profile, Long seed) {
    var instance = new ReservedDiskSimulation();
    try {
      instance.run(seed);
      return null;
    } catch (AssertionError e) {
      return e.getMessage();
    }
  }

  private void run(long seed) {
    simulation = new Simulation(seed);
    nodes = 2 + (int) (seed % 3);
    lun =
        new SharedLun(
            task -> simulation.afterNanos(latency(15_000_000, 2), task),
            task -> simulation.afterNanos(latency(400_000_000, 4), task),
            (_, data) -> written(new Id((int) data.getLong(0), data.getLong(8))));
    if (seed % 2 == 1) {
      lun.useNvme();
    }
    for (int node = 1; node <= nodes; node++) {
      hosts.add(new Host(node));
    }
    injectFaults();
    simulation.run(LENGTH);
    faultsStopped = true;
    boolean _ =
        simulation.runUntil(() -> unfenced.isEmpty() && members.size() == nodes, RECOVERY_TIMEOUT);
    check(unfenced.isEmpty(), "nobody has fenced " + unfenced);
    check(members.size() == nodes, "not all nodes are back: " + members);
    check(writes > 0, "nobody has written");
  }

  private void check(boolean holds, String otherwise) {
    if (!holds) {
      throw new AssertionError("%s: %s".formatted(simulation, otherwise));
    }
  }

  /** Returns a random latency, which is long in one of {@code odd} cases. */
  private long latency(long longest, int odd) {
    return simulation.randomBetween(
        10_000, simulation.random().nextInt(odd) == 0 ? longest : 500_000);
  }

  private void written(Id by) {
    writes++;
    if (fenced.contains(by)) {
      simulation.fail(new AssertionError(by + " has written after it was fenced"));
    }
  }

  private void injectFaults() {
    if (faultsStopped) {
      return;
    }
    hosts.get(simulation.random().nextInt(nodes)).injectFault();
    simulation.afterNanos(simulation.randomBetween(1_000_000, 60_000_000), this::injectFaults);
  }

  /** Removes the node from the cluster, which continues without it. */
  private void declareDead(Id dead) {
    if (members.remove(dead.node(), dead)) {
      unfenced.add(dead);
      hosts.forEach(host -> host.fence(dead));
    }
  }

  private final class Host {
    private final int number;
    private SimulatedNode process;
    private Env env;
    private Id self;
    private ReservationFencedDisk disk;
    private boolean leaves;

    Host(int number) {
      this.number = number;
      start();
    }

    private void start() {
      process = simulation.node("n" + number);
      env = process.threadedEnv();
      disk = null;
      leaves = false;
      env.io().execute(this::runIncarnations);
    }

    private boolean isMember(Id id) {
      return id.equals(members.get(number));
    }

    private void injectFault() {
      if (!process.isRunning() || self == null) {
        return;
      }
      Id now = self;
      switch (simulation.random().nextInt(4)) {
        case 0 -> {
          process.kill();
          simulation.after(LEASE, () -> declareDead(now));
          simulation.afterNanos(simulation.randomBetween(0, 200_000_000), this::start);
        }
        case 1 -> leaves = true;
        default -> {
          SimulatedNode paused = process;
          paused.pause();
          simulation.after(
              LEASE,
              () -> {
                if (!paused.isRunning()) {
                  declareDead(now);
                }
              });
          simulation.afterNanos(simulation.randomBetween(0, 200_000_000), paused::resume);
        }
      }
    }

    private void runIncarnations() {
      while (true) {
        while (!lun.isIdle("h" + number)) {
          // The kernel releases the disk when all of the process's requests have completed.
          sleep(1);
        }
        var id = new Id(number, ++incarnations);
        Id before = members.put(number, id);
        if (before != null) {
          unfenced.add(before);
          hosts.forEach(host -> host.fence(before));
        }
        self = id;
        leaves = false;
        try (ReservationFencedDisk opened =
            ReservationFencedDisk.of(
                lun.path("h" + number, process::runInProcess),
                ReservationKey.of(CLUSTER, number, id.incarnation()),
                env)) {
          if (isMember(id)) { // Membership is checked after the registration.
            use(opened, id);
          }
        } catch (IOException e) {
          checkRefused(id, e);
        }
        disk = null;
        if (leaves) {
          members.remove(number, id);
        }
        sleep(simulation.randomBetween(1, leaves ? 200 : 20));
      }
    }

    private void use(ReservationFencedDisk opened, Id id) throws IOException {
      fenceFormerMembers(opened, id);
      disk = opened;
      while (isMember(id) && !(leaves && !faultsStopped)) {
        // The node may be paused before the write, whatever it has observed.
        sleep(simulation.randomBetween(0, 8));
        ByteBuffer data = ByteBuffer.allocate(512).putLong(0, number).putLong(8, id.incarnation());
        opened.write(0, data);
      }
    }

    private void fenceFormerMembers(ReservationFencedDisk opened, Id id) throws IOException {
      Map<Integer, Long> gone = new HashMap<>();
      for (int node = 1; node <= nodes; node++) {
        Id member = members.get(node);
        gone.put(node, member == null ? incarnations : member.incarnation() - 1);
      }
      gone.merge(number, id.incarnation() - 1, Math::min);
      if (opened.fence(gone) == FenceResult.DONE && isMember(id)) {
        Set<Id> out = new HashSet<>(unfenced);
        out.removeIf(one -> one.incarnation() > gone.get(one.node()));
        markFenced(out);
      }
    }

    private void markFenced(Set<Id> out) {
      unfenced.removeAll(out);
      fenced.addAll(out);
    }

    /** Fences a dead node. All survivors do this concurrently. */
    private void fence(Id dead) {
      ReservationFencedDisk own = disk;
      Id id = self;
      if (own == null || process.isKilled()) {
        return;
      }
      process.runInProcess(() ->
          env.io()
              .execute(() -> {
                while (isMember(id) && !fenced.contains(dead)) {
                  try {
                    if (own.fence(Map.of(dead.node(), dead.incarnation())) == FenceResult.DONE
                        && isMember(id)) {
                      markFenced(Set.of(dead));
                    }
                  } catch (IOException e) {
                    checkRefused(id, e);
                    if (own != disk) {
                      return;
                    }
                  }
                  sleep(5);
                }
              }));
    }

    private void checkRefused(Id id, IOException e) {
      if (isMember(id) && e.getMessage().contains("eserv")) {
        simulation.fail(
            new AssertionError("%s lives, and is refused: %s".formatted(id, e.getMessage())));
      }
    }

    private void sleep(long millis) {
      try {
        env.sleep(Duration.ofMillis(millis));
      } catch (InterruptedException e) {
        throw new IllegalStateException("nobody interrupts it", e);
      }
    }
  }
}
