package io.mirrorctl.dlm.simulation;

import io.mirrorctl.core.array.ArrayCreation;
import io.mirrorctl.core.array.ArrayStatus.MemberStatus;
import io.mirrorctl.core.format.BitmapKind;
import io.mirrorctl.core.simulation.SimDisk;
import java.io.IOException;
import java.io.UncheckedIOException;
import java.time.Duration;
import java.util.Arrays;
import java.util.List;
import java.util.Optional;

/**
 * A simulated fault that temporarily swaps a member disk for a different disk. First the member's
 * server goes down, then a different disk responds at the same address, and finally the correct
 * disk returns. Each node holds back its requests until it has confirmed that the responding disk
 * is the member.
 *
 * <p>Every node must reject the substitute disk, and must recognize the real member when it
 * returns.
 */
final class SwappedDiskFault {
  private static final Duration OUTAGE = Duration.ofMillis(300);

  /**
   * The time after which the rollback detection counters (traces) on the members reflect all
   * earlier writes.
   */
  private static final Duration OLD = Duration.ofSeconds(4);

  /** The time that the array needs to stop using a member once it has begun to fail it. */
  private static final Duration SETTLED = Duration.ofSeconds(2);

  private final SimulatedCluster world;
  private final Simulation simulation;
  private final SimulatedSharedDisk member;
  private final SimulatedSharedDisk other;
  private final byte[] before;
  private final boolean isOlderState;
  private Optional<SimulatedSharedDisk> half = Optional.empty();

  SwappedDiskFault(SimulatedCluster world, SimulatedSharedDisk member) {
    this.world = world;
    this.simulation = world.simulation();
    this.member = member;
    this.before = content(member);
    int bytes = before.length;
    this.other =
        new SimulatedSharedDisk("another", bytes, Duration.ofSeconds(20), simulation, () -> {});
    int kind = simulation.random().nextInt(4);
    this.isOlderState = kind == 3;
    switch (kind) {
      case 0 -> {} // The other disk is blank.
      case 1 -> makeArray(other.storage(), new SimDisk("its other half", bytes));
      case 2 -> {
        List<SimulatedSharedDisk> others =
            world.disks().stream().filter(disk -> !disk.equals(member)).toList();
        half = Optional.of(others.get(simulation.random().nextInt(others.size())));
      }
      default -> other.storage().corrupt(0, before);
    }
    other.latency(500);
  }

  private static byte[] content(SimulatedSharedDisk disk) {
    return disk.storage().peek(0, (int) disk.storage().sizeBytes());
  }

  private void makeArray(SimDisk... disks) {
    try {
      ArrayCreation.plan(
              new ArrayCreation.Request(
                  "any:web",
                  List.of(disks),
                  List.of(),
                  List.of(),
                  BitmapKind.CLUSTERED,
                  SimulatedCluster.SLOTS,
                  "c",
                  SimulatedCluster.CHUNK,
                  0,
                  true,
                  false,
                  false),
              simulation.node("operator of web").threadedEnv())
          .write();
    } catch (IOException e) {
      throw new UncheckedIOException(e);
    }
  }

  void begin() {
    simulation.after(OLD, this::startOutage);
  }

  /**
   * Starts the outage. Only one disk is down at a time. A node can tell that a returning disk has
   * missed writes only by comparing it with the other disks.
   */
  private void startOutage() {
    if (world.isCalm()) {
      return;
    }
    boolean isOneAway =
        world.disks().stream()
            .anyMatch(disk -> world.hosts().stream().anyMatch(host -> host.ways().isClogged(disk)));
    if (isOneAway) {
      simulation.after(OUTAGE, this::startOutage);
      return;
    }
    world.trace().log("FAULT: the server of %s is down", member.name());
    world.hosts().forEach(host -> host.ways().clog(member));
    simulation.after(
        OUTAGE,
        () -> {
          if (!isOlderState || !Arrays.equals(data(before), data(content(member)))) {
            world.trace().log("the server of %s exports a different disk", member.name());
            half.ifPresent(disk -> other.storage().corrupt(0, content(disk)));
            world.hosts().forEach(host -> host.life().ifPresent(this::presentOtherDisk));
          }
          simulation.after(OUTAGE, this::endOutage);
        });
  }

  private static byte[] data(byte[] disk) {
    return Arrays.copyOfRange(disk, (int) SimulatedCluster.DATA, disk.length);
  }

  private void presentOtherDisk(SimulatedHost.Life life) {
    for (SimulatedDiskPath path : member.pathsOf(life)) {
      var _ =
          life.ask(() -> {
            if (path.admits(other)) {
              simulation.after(SETTLED, () -> checkMemberIsExcluded(life));
            }
            return null;
          });
    }
  }

  /**
   * Called when a node has mistaken another disk for a member, and checks that the array no longer
   * uses that member. Once a member is out of use, its contents do not matter, because the array
   * rebuilds it when it returns.
   */
  private void checkMemberIsExcluded(SimulatedHost.Life life) {
    boolean isUsed =
        life.array().stream()
            .flatMap(array -> array.array().status().members().stream())
            .filter(status -> status.disk().equals(member.name()))
            .map(MemberStatus::state)
            .anyMatch(state -> state.receives());
    if (isUsed || !isOlderState) {
      simulation.fail(
          new AssertionError("%s mistakes another disk for %s".formatted(life, member.name())));
    }
  }

  private void endOutage() {
    world.trace().log("the server of %s exports the original disk again", member.name());
    for (SimulatedHost host : world.hosts()) {
      host.life().ifPresent(this::presentOriginalDisk);
      host.ways().restore(member);
    }
  }

  private void presentOriginalDisk(SimulatedHost.Life life) {
    for (SimulatedDiskPath path : member.pathsOf(life)) {
      var _ =
          life.ask(() -> {
            if (!path.admits(member)) {
              simulation.fail(
                  new AssertionError(
                      "%s mistakes %s for another disk".formatted(life, member.name())));
            }
            return null;
          });
    }
  }
}
