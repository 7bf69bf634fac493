package io.mirrorctl.core.array.internal.management;

import static io.mirrorctl.core.readd.DiskFailureCause.EXCLUDED;
import static io.mirrorctl.core.readd.DiskFailureCause.SOURCE_ERRORS;
import static io.mirrorctl.core.readd.DiskFailureCause.UNKNOWN;
import static io.mirrorctl.core.readd.DiskFailureCause.UNREACHABLE;
import static org.assertj.core.api.Assertions.assertThat;
import static org.assertj.core.api.Assertions.assertThatThrownBy;
import static org.awaitility.Awaitility.await;

import io.mirrorctl.core.LocalMirror;
import io.mirrorctl.core.NodeMirrorAssembler;
import io.mirrorctl.core.SuppressLogging;
import io.mirrorctl.core.TestTimeout;
import io.mirrorctl.core.array.ArrayInternals;
import io.mirrorctl.core.array.ArrayOptions;
import io.mirrorctl.core.array.ArrayRig;
import io.mirrorctl.core.array.ClusterPort;
import io.mirrorctl.core.array.InProcessTestCluster;
import io.mirrorctl.core.array.MemberState;
import io.mirrorctl.core.array.ReAddRig;
import io.mirrorctl.core.array.TestNode;
import io.mirrorctl.core.array.internal.membership.DiskFailureRecorder;
import io.mirrorctl.core.block.IoFailure;
import io.mirrorctl.core.block.SectorRange;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.core.format.BitmapKind;
import io.mirrorctl.core.format.Superblock;
import io.mirrorctl.core.readd.DiskFailure;
import io.mirrorctl.core.readd.DiskFailureCause;
import io.mirrorctl.core.readd.DiskFailureRecord;
import io.mirrorctl.core.readd.DiskId;
import io.mirrorctl.core.readd.FailureRecording;
import io.mirrorctl.core.simulation.SimDisk;
import io.mirrorctl.core.simulation.SimFault;
import java.io.IOException;
import java.time.Instant;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.TreeMap;
import java.util.UUID;
import java.util.concurrent.CompletableFuture;
import org.junit.jupiter.api.BeforeEach;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.extension.ExtendWith;

/**
 * Tests what the failure record holds if a node dies before the next pass of the automatic re-add.
 * The arrays run without that loop, and the record is inspected before they stop.
 */
@ExtendWith(SuppressLogging.class)
class FailureCausesAtCrashTest {
  private static final ArrayOptions RUN = ArrayOptions.DEFAULT.withRun(true);

  private final ReAddRig store = new ReAddRig();
  private final List<SimDisk> disks = ArrayRig.smallDisks(4);
  private final SimDisk a = disks.get(0);
  private final SimDisk b = disks.get(1);
  private final SimDisk c = disks.get(2);
  private final SimDisk d = disks.get(3);
  private boolean wanted = true;

  @BeforeEach
  void create() throws IOException {
    ArrayRig.createArray(BitmapKind.INTERNAL, List.of(a, b));
  }

  private LocalMirror start(ArrayOptions options, SimDisk... present) throws IOException {
    return NodeMirrorAssembler.assemble(
        "test",
        List.of(present),
        options,
        ClusterPort.CurrentDiskRecord.NONE,
        _ -> Optional.of(new FailureRecording(store, _ -> wanted)),
        Env.system());
  }

  private Map<String, DiskFailureCause> causes() {
    Map<String, DiskFailureCause> causes = new TreeMap<>();
    store.update(record -> record).disks().stream()
        .filter(entry -> entry.cause() != DiskFailureCause.NONE && !entry.spare())
        .forEach(entry -> causes.put(entry.disk().name(), entry.cause()));
    return causes;
  }

  private void assertCause(SimDisk disk, DiskFailureCause cause) {
    assertThat(causes()).as("the causes").isEqualTo(Map.of(disk.name(), cause));
  }

  private void assertCauseAtFirstSuperblock(
      SimDisk missing, DiskFailureCause cause, ArrayOptions options, SimDisk... present)
      throws IOException {
    var first = new CompletableFuture<Map<String, DiskFailureCause>>();
    for (SimDisk disk : present) {
      disk.setHook(operation -> {
        if (operation.changes(SectorRange.ofLength(Superblock.SUPER_OFFSET, 1))) {
          first.complete(causes());
        }
      });
    }
    start(options, present).close();
    assertThat(first).as("the causes").isCompletedWithValue(Map.of(missing.name(), cause));
  }

  @Test
  void anAbsenceIsStoredBeforeTheFirstSuperblock() throws IOException {
    start(RUN, a, b).close();
    assertCauseAtFirstSuperblock(b, UNREACHABLE, RUN, a.reopen());
  }

  @Test
  void anAbsenceIsStoredBeforeARolledBackDiskIsMarked() throws IOException {
    var third = new SimDisk("third", ArrayRig.SMALL_DISK_BYTES);
    ArrayRig.createArray(BitmapKind.INTERNAL, List.of(c, d, third));
    SimDisk.Snapshot old;
    try (LocalMirror mirror = start(RUN, c, d, third)) {
      old = d.snapshot();
      for (int i = 1; i <= 3; i++) {
        ArrayRig.write(mirror, 0, i, 512);
        mirror.array().clearIdleBits();
      }
    }
    d.restore(old);
    assertCauseAtFirstSuperblock(third, UNREACHABLE, RUN, c.reopen(), d.reopen());
  }

  @Test
  void anAbsenceContinuesTheFailureOfAnInterruptedTakeover() throws IOException {
    assertThat(matchesAfterATakeover(1)).as("the disk is unchanged").isTrue();
  }

  @Test
  void anAbsenceDoesNotContinueAnOlderFailure() throws IOException {
    assertThat(matchesAfterATakeover(DiskFailure.MAX_LAG + 1)).isFalse();
  }

  @Test
  void anInterruptedTakeoverGivesNoTransientCauseToAMemberThatWasLeftOut() throws IOException {
    wanted = false;

    var _ = matchesAfterATakeover(1);

    assertCause(b, UNKNOWN);
  }

  /** Starts without b, which still has its role so many events after a takeover has failed it. */
  private boolean matchesAfterATakeover(int laterEvents) throws IOException {
    Superblock own = ArrayRig.superblock(b);
    var failure = new DiskFailure(UNREACHABLE, own.events(), own.events() + 1000);
    var _ =
        store.update(
            record -> record.withFailure(DiskId.of(own, b.name()), failure, Instant.EPOCH));
    ArrayRig.rewrite(a, builder -> builder.events(failure.after() + laterEvents));

    start(RUN, a).close();

    DiskFailureRecord stored = store.update(record -> record);
    return stored.find(own.deviceUuid()).orElseThrow().failure().matchesEventCount(own.events());
  }

  @Test
  void aForcedStartExcludesTheMissingMember() throws IOException {
    start(RUN, a, b).close();
    assertCauseAtFirstSuperblock(b, EXCLUDED, RUN.withForce(true), a.reopen());
  }

  @Test
  void aMemberThatMayHaveBeenLeftOutHasNoTransientCauseUntilItIsProbed() throws IOException {
    start(RUN, a, b).close();
    wanted = false;
    try (LocalMirror mirror = start(RUN, a.reopen())) {
      assertCause(b, UNKNOWN);
      mirror.array().reAdd().start(store, false);
      await().atMost(TestTimeout.AFTER).untilAsserted(() -> assertCause(b, UNREACHABLE));
    }
  }

  @Test
  void aReadOnlyStartStoresNothing() throws IOException {
    start(RUN.withReadOnly(true), a).close();
    assertThat(store.update(record -> record)).isEqualTo(DiskFailureRecord.EMPTY);
  }

  @Test
  void aFailureDuringTheStartIsStored() throws IOException {
    b.inject(SimFault.writes(SectorRange.coveringBytes(0, b.sizeBytes()), IoFailure.GONE));
    assertCauseAtFirstSuperblock(b, UNREACHABLE, RUN, a, b);
  }

  @Test
  void theAbsenceOfANewMemberIsStoredUnderItsName() throws IOException {
    try (LocalMirror mirror = start(RUN, a, b)) {
      mirror.array().members().growMembers(3);
      mirror.array().members().add(c, false);
      ArrayRig.awaitInSync(mirror);
    }
    assertCauseAtFirstSuperblock(c, UNREACHABLE, RUN, a.reopen(), b.reopen());
  }

  @Test
  void aSpareThatHasJustReceivedARoleIsMissedAsAMember() throws IOException {
    DiskId id = DiskId.of(ArrayRig.superblock(b), b.name());
    var _ = store.update(record -> record.withDiskInUse(id, 0).withSpare(id, true));
    assertCauseAtFirstSuperblock(b, UNREACHABLE, RUN, a);
  }

  @Test
  void aReadErrorOfTheLastCopyIsStoredBeforeTheReadFails() throws IOException {
    start(RUN, a, b).close();
    SimDisk last = a.reopen();
    try (LocalMirror mirror = start(RUN, last)) {
      assertReadErrorIsStored(mirror, last);
    }
  }

  @Test
  void aReadErrorIsStoredIfTheOtherCopyFailsInTheSameRead() throws IOException {
    try (LocalMirror mirror = start(RUN, a, b)) {
      b.inject(SimFault.everything(IoFailure.GONE));
      assertReadErrorIsStored(mirror, a);
    }
  }

  private void assertReadErrorIsStored(LocalMirror mirror, SimDisk last) throws IOException {
    last.inject(SimFault.reads(ArrayRig.onDisk(last, 0, 512), IoFailure.MEDIUM));
    assertThatThrownBy(() -> ArrayRig.read(mirror, 0, 512)).isInstanceOf(IOException.class);
    assertCause(b, SOURCE_ERRORS);
  }

  @Test
  void aRebuildThatCannotReadItsSourceStoresTheCause() throws IOException {
    try (LocalMirror mirror = start(RUN, a)) {
      a.inject(SimFault.reads(ArrayRig.onDisk(a, 0, 512), IoFailure.OTHER));
      ArrayRig.write(mirror, 0, 1, 512);
      mirror.array().members().add(c, false);
      await()
          .atMost(TestTimeout.AFTER)
          .until(() -> ArrayRig.state(mirror, c) instanceof MemberState.Faulty);
      assertThat(causes()).as("the causes").containsEntry(c.name(), SOURCE_ERRORS);
    }
  }

  @Test
  void anAbsentMemberKeepsItsNumberAcrossRestartsUntilItIsRemoved() throws IOException {
    start(RUN, a, b).close();
    start(RUN, a.reopen()).close();
    try (LocalMirror mirror = start(RUN, a.reopen())) {
      assertAddedAs(2, mirror, c);
      mirror.array().members().remove(b.name());
      assertAddedAs(1, mirror, d);
    }
  }

  @Test
  void anAbsentMemberKeepsItsNumberWithoutARecord() throws IOException {
    try (LocalMirror mirror = ArrayRig.assemble(RUN, List.of(a))) {
      assertAddedAs(2, mirror, c);
    }
  }

  private static void assertAddedAs(int number, LocalMirror mirror, SimDisk disk)
      throws IOException {
    mirror.array().members().add(disk, false);
    assertThat(ArrayRig.superblock(disk).devNumber()).as("the device number").isEqualTo(number);
  }

  @Test
  void aDiskWhoseNumberAnotherNodeReusesDoesNotCountAsRemoved() throws Exception {
    List<SimDisk> shared = ArrayRig.newDisks(BitmapKind.CLUSTERED, 2);
    try (var cluster = new InProcessTestCluster(shared)) {
      TestNode withoutRecord = cluster.joinIdle();
      withoutRecord.fail(1);
      withoutRecord.array().members().remove(shared.get(1).name());
      TestNode withFaultyMember = cluster.joinIdle();
      DiskFailureRecorder recorder =
          ArrayInternals.of(withFaultyMember.array()).members().failureLog();
      recorder.open(store);

      withoutRecord.add(cluster.makeDiscoverable(new SimDisk("new", ArrayRig.DISK_BYTES)));

      recorder.flush();
      assertThat(causes()).as("the causes").isEmpty();
    }
  }

  /** Linux md and earlier releases reuse the number of an absent member. */
  @Test
  void aReusedNumberBelongsToTheDiskThatWasUsedLast() {
    var old = new DiskId(new UUID(1, 1), 1, "old");
    var successor = new DiskId(new UUID(2, 2), 1, "new");
    DiskFailureRecord record =
        DiskFailureRecord.EMPTY
            .withFailure(old, new DiskFailure(UNREACHABLE, 3, 5), Instant.EPOCH)
            .withDiskInUse(successor, 6)
            .withFailure(old, new DiskFailure(DiskFailureCause.REMOVED, 7, 8), Instant.EPOCH);
    assertThat(record.diskWithNumber(1)).as("the device number").isEqualTo(successor);
  }
}
