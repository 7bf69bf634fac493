package io.mirrorctl.cluster.simulation;

import io.mirrorctl.core.array.ArrayCreation;
import io.mirrorctl.core.array.ArrayStatus.MemberStatus;
import io.mirrorctl.core.format.BitmapKind;
import io.mirrorctl.core.simulation.SimDisk;
import io.mirrorctl.dlm.simulation.Simulation;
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
   * The time that the members' trace counters need to advance after a write. Nodes use these
   * counters to detect a disk that has been rolled back.
   */
  private static final Duration TRACE_UPDATE_DELAY = Duration.ofSeconds(4);

  /** The time that the array needs to mark a member as failed and stop using it. */
  private static final Duration EXCLUSION_DELAY = Duration.ofSeconds(2);

  private final SimulatedCluster cluster;
  private final Simulation simulation;
  private final SimulatedSharedDisk member;
  private final SimulatedSharedDisk substitute;
  private final byte[] snapshot;
  private final boolean isOlderState;
  private Optional<SimulatedSharedDisk> siblingMember = Optional.empty();

  SwappedDiskFault(SimulatedCluster cluster, SimulatedSharedDisk member) {
    this.cluster = cluster;
    this.simulation = cluster.simulation();
    this.member = member;
    this.snapshot = content(member);
    int bytes = snapshot.length;
    this.substitute =
        new SimulatedSharedDisk("another", bytes, Duration.ofSeconds(20), simulation, () -> {});
    int kind = simulation.random().nextInt(4);
    this.isOlderState = kind == 3;
    switch (kind) {
      case 0 -> {} // The other disk is blank.
      case 1 -> createArray(substitute.storage(), new SimDisk("its other half", bytes));
      case 2 -> {
        List<SimulatedSharedDisk> others =
            cluster.disks().stream().filter(disk -> !disk.equals(member)).toList();
        siblingMember = Optional.of(others.get(simulation.random().nextInt(others.size())));
      }
      default -> substitute.storage().corrupt(0, snapshot);
    }
    substitute.setMaxLatency(500);
  }

  private static byte[] content(SimulatedSharedDisk disk) {
    return disk.storage().peek(0, (int) disk.storage().sizeBytes());
  }

  private void createArray(SimDisk... disks) {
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
    simulation.after(TRACE_UPDATE_DELAY, this::startOutage);
  }

  /**
   * Starts the outage. Only one disk is down at a time. A node can tell that a returning disk has
   * missed writes only by comparing it with the other disks.
   */
  private void startOutage() {
    if (cluster.isFinalPhase()) {
      return;
    }
    boolean isAnyDiskDown =
        cluster.disks().stream()
            .anyMatch(disk ->
                cluster.hosts().stream().anyMatch(host -> host.connectivity().isStalled(disk)));
    if (isAnyDiskDown) {
      simulation.after(OUTAGE, this::startOutage);
      return;
    }
    cluster.trace().log("FAULT: the server of %s is down", member.name());
    cluster.hosts().forEach(host -> host.connectivity().stall(member));
    simulation.after(
        OUTAGE,
        () -> {
          if (!isOlderState || !Arrays.equals(data(snapshot), data(content(member)))) {
            cluster.trace().log("the server of %s exports a different disk", member.name());
            siblingMember.ifPresent(disk -> substitute.storage().corrupt(0, content(disk)));
            cluster.hosts().forEach(host -> host.incarnation().ifPresent(this::presentOtherDisk));
          }
          simulation.after(OUTAGE, this::endOutage);
        });
  }

  private static byte[] data(byte[] disk) {
    return Arrays.copyOfRange(disk, (int) SimulatedCluster.DATA_OFFSET, disk.length);
  }

  private void presentOtherDisk(SimulatedHost.Incarnation incarnation) {
    for (SimulatedDiskPath path : member.pathsOf(incarnation)) {
      var _ =
          incarnation.submit(() -> {
            if (path.admits(substitute)) {
              simulation.after(EXCLUSION_DELAY, () -> checkMemberIsExcluded(incarnation));
            }
            return null;
          });
    }
  }

  /**
   * Checks that the array no longer uses a member after a node has mistaken another disk for that
   * member. Once a member is out of use, its contents do not matter, because the array rebuilds a
   * member that returns.
   */
  private void checkMemberIsExcluded(SimulatedHost.Incarnation incarnation) {
    boolean isUsed =
        incarnation.array().stream()
            .flatMap(array -> array.array().status().members().stream())
            .filter(status -> status.disk().equals(member.name()))
            .map(MemberStatus::state)
            .anyMatch(state -> state.receives());
    if (isUsed || !isOlderState) {
      simulation.fail(
          new AssertionError(
              "%s mistakes another disk for %s".formatted(incarnation, member.name())));
    }
  }

  private void endOutage() {
    cluster.trace().log("the server of %s exports the original disk again", member.name());
    for (SimulatedHost host : cluster.hosts()) {
      host.incarnation().ifPresent(this::presentOriginalDisk);
      host.connectivity().restore(member);
    }
  }

  private void presentOriginalDisk(SimulatedHost.Incarnation incarnation) {
    for (SimulatedDiskPath path : member.pathsOf(incarnation)) {
      var _ =
          incarnation.submit(() -> {
            if (!path.admits(member)) {
              simulation.fail(
                  new AssertionError(
                      "%s mistakes %s for another disk".formatted(incarnation, member.name())));
            }
            return null;
          });
    }
  }
}
