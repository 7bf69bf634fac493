package io.mirrorctl.node.simulation;

import static io.mirrorctl.node.simulation.SimulatedVolumes.BLOCK;
import static org.assertj.core.api.Assertions.assertThat;
import static org.assertj.core.api.Assertions.assertThatThrownBy;
import static org.assertj.core.api.Assertions.catchThrowable;

import io.mirrorctl.core.Seeds;
import io.mirrorctl.core.SuppressLogging;
import io.mirrorctl.core.block.WriteOption;
import io.mirrorctl.core.copy.PieceHashes;
import io.mirrorctl.core.copy.SnapshotReader;
import io.mirrorctl.volume.replica.ReplicaReport;
import io.mirrorctl.volume.replica.ReplicaReport.State;
import io.mirrorctl.volume.replica.Replicas;
import io.mirrorctl.volume.restore.VolumeCopies;
import io.mirrorctl.volume.state.ReplicaIds;
import io.mirrorctl.volume.state.SnapshotPolicy;
import java.io.IOException;
import java.nio.ByteBuffer;
import java.nio.file.Files;
import java.nio.file.Path;
import java.time.Duration;
import java.util.ArrayList;
import java.util.Arrays;
import java.util.List;
import java.util.Optional;
import java.util.UUID;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.atomic.AtomicInteger;
import java.util.stream.Stream;
import org.junit.jupiter.api.Tag;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.extension.ExtendWith;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.Arguments;
import org.junit.jupiter.params.provider.MethodSource;

/** Simulates a volume and its replica on a single host at a second site. */
@ExtendWith(SuppressLogging.class)
class ReplicaSimulationTest {

  private static final int BLOCKS = 32;
  private static final int OVERHEAD = 2000;
  private static final SnapshotPolicy MONTHLY = SnapshotPolicy.parse("monthly=12");

  private SimulatedSites sites;
  private SimulatedVolumes main;
  private SimulatedVolumes remote;
  private byte[] data;

  private void start(SimulatedVolumes source) throws IOException {
    sites = new SimulatedSites(source, 2);
    main = sites.main;
    remote = sites.remote;
    data = sites.write(main, 0, BLOCKS);
  }

  private void startAndFollow(SimulatedVolumes source) throws IOException {
    start(source);
    sites.follow(remote, false);
    sites.transfer(remote, data);
    var _ = sites.takeLinkBytes();
  }

  private void startAndFollow() throws IOException {
    startAndFollow(SimulatedVolumes.singleHost(1, 2));
  }

  private void assertLinkCarried(int blocks) {
    assertThat(sites.takeLinkBytes())
        .as("the bytes on the link")
        .isLessThan(blocks * BLOCK + OVERHEAD);
  }

  private List<String> transferSnapshots() {
    return sites.snapshots(main).stream().filter(name -> name.startsWith("transfer-")).toList();
  }

  private void deleteTransferSnapshots() throws IOException {
    main.run(Duration.ofSeconds(2));
    for (String name : transferSnapshots()) {
      main.execute(node -> node.volumes().snapshots().delete("v", name, false));
    }
  }

  private void interruptATransfer() {
    sites.cutAfter(2);
    main.await("the link is cut", sites::isCut);
    main.run(Duration.ofSeconds(2));
  }

  private void awaitCopies() {
    remote.await(
        "all snapshots have two copies",
        () -> SimulatedSites.images(remote).count() == 2L * sites.snapshots(remote).size());
  }

  private List<State> states(SimulatedVolumes site) {
    return sites.reports(site).stream().map(ReplicaReport::state).toList();
  }

  @Test
  void onlyChangesTravelAndEverySnapshotGetsItsCopies() throws IOException {
    startAndFollow(SimulatedVolumes.cluster(1, 2));

    data = sites.write(main, 1, 3);
    main.run(Duration.ofSeconds(70));

    assertThat(SimulatedSites.images(remote).map(image -> SimulatedSites.data(image.getValue())))
        .contains(data);
    assertLinkCarried(3);
    awaitCopies();
    sites.checkImages();
    assertThat(transferSnapshots()).hasSize(1);
    assertThat(states(main)).containsExactly(State.CURRENT);
    assertThat(states(remote)).containsExactly(State.CURRENT);
  }

  @Test
  void aGrowADiscardAndARollbackAreOrdinaryChanges() throws IOException {
    startAndFollow();
    main.execute(node -> node.volumes().snapshots().create("v", "old", false));
    main.execute(node -> node.volumes().grow("v", 2 * SimulatedVolumes.SIZE, false));
    main.execute(node ->
        node.core().arrays().find("v").clientDevice().discard(0, 4 * BLOCK, WriteOption.NONE));
    sites.transfer(remote, sites.write(main, 100, 2));
    assertLinkCarried(2);

    main.execute(node ->
        node.volumes()
            .rollbacks()
            .run(
                new VolumeCopies.Source("v", "old", ""),
                false,
                (_, _) -> () -> {},
                (_, _, _) -> {}));

    sites.transfer(remote, Arrays.copyOf(data, 2 * data.length));
    assertLinkCarried(2);
  }

  @Test
  void anInterruptedTransferSendsNothingTwice() throws IOException {
    start(SimulatedVolumes.singleHost(1, 2));
    sites.follow(remote, false);
    interruptATransfer();
    assertThat(sites.snapshots(remote)).isEmpty();

    sites.setCut(false);
    sites.transfer(remote, data);

    assertLinkCarried(BLOCKS);
  }

  @Test
  void theLinkCarriesNoMoreThanItsLimit() throws IOException {
    start(SimulatedVolumes.singleHost(1, 2));
    sites.follow(remote, false);

    List<Long> bytesPerHalfSecond = new ArrayList<>();
    for (int i = 0; i < 40; i++) {
      main.run(Duration.ofMillis(500));
      bytesPerHalfSecond.add(sites.takeLinkBytes());
    }

    assertThat(sites.snapshots(remote)).containsExactly("replica-1");
    // The limit allows half of this, and a batch may begin just before the end of an interval.
    assertThat(bytesPerHalfSecond).allMatch(bytes -> bytes <= Replicas.MIN_BYTES_PER_SECOND);
  }

  @Test
  void aFullReplicaSaysSoKeepsItsHistoryAndContinuesLater() throws IOException {
    startAndFollow();
    sites.setCut(true);
    List<String> history = sites.snapshots(remote);
    remote.pools().forEach(pool -> pool.setCapacity(Math.max(BLOCK, pool.usedBytes())));
    remote.run(Duration.ofSeconds(10));
    data = sites.write(main, 0, 4);
    sites.setCut(false);

    assertThatThrownBy(() -> sites.transfer(remote, data))
        .hasMessageContaining("no space to spare");
    assertThat(sites.snapshots(remote)).containsAll(history);
    assertThat(sites.reports(remote).getFirst().lackOfSpace()).isPresent();

    remote.pools().forEach(pool -> pool.setCapacity(1L << 30));
    sites.transfer(remote, data);
  }

  @Test
  void aTransferWhoseSnapshotIsGoneMixesNoTwoStates() throws IOException {
    startAndFollow();
    List<String> base = transferSnapshots();
    sites.write(main, 1, BLOCKS - 1);
    interruptATransfer();
    String origin =
        transferSnapshots().stream().filter(name -> !base.contains(name)).findFirst().orElseThrow();
    main.execute(node -> node.volumes().snapshots().delete("v", origin, false));
    data = sites.write(main, 1, 1);

    sites.setCut(false);

    sites.transfer(remote, data);
  }

  @Test
  void withoutABaseOnlyThePiecesThatDifferTravel() throws IOException {
    startAndFollow();
    deleteTransferSnapshots();

    sites.transfer(remote, sites.write(main, 0, 1));

    assertLinkCarried(PieceHashes.PIECE_BYTES / BLOCK / 2);
  }

  @Test
  void aWriteThatTheDiskDropsIsRepeated() throws IOException {
    start(SimulatedVolumes.singleHost(1, 2));
    remote.pools().forEach(pool -> pool.builds().setImageListener(image -> image.dropWrites(1)));

    sites.follow(remote, false);

    sites.transfer(remote, data);
  }

  private void loseTheRecord() throws IOException {
    remote.stopNodes();
    try (Stream<Path> files = Files.walk(remote.stateDirectory(1))) {
      Files.delete(files.filter(file -> file.endsWith("replica-v.json")).findFirst().orElseThrow());
    }
    remote.startNodes();
    assertThat(states(remote)).containsExactly(State.LOST);
  }

  private void keep(SnapshotPolicy policy) throws IOException {
    assertThat(
            remote.<Optional<?>>call(
                remote.anyNode(), node -> node.volumes().replicas().keep("v", policy, false)))
        .isPresent();
  }

  private void forget() throws IOException {
    remote.execute(node -> node.volumes().replicas().forget("v"));
  }

  private Optional<SnapshotPolicy> scheduleOfRemote() throws IOException {
    return remote.call(remote.anyNode(), node -> node.volumes().schedules().refresh()).stream()
        .flatMap(status -> status.policy().stream())
        .findFirst();
  }

  @Test
  void thePolicyOutlastsTheEndOfAReplication() throws IOException {
    startAndFollow();
    keep(MONTHLY);
    forget();
    sites.follow(remote, false);
    sites.transfer(remote, data);
    forget();

    sites.promote(remote, true);

    assertThat(scheduleOfRemote()).hasValue(MONTHLY);
  }

  @Test
  void aPolicyCanBeSetBeforeAReplicaWithoutARecordContinues() throws IOException {
    startAndFollow();
    loseTheRecord();

    keep(MONTHLY);
    assertThatThrownBy(() -> sites.follow(remote, false)).hasMessageContaining(MONTHLY.toString());
    sites.follow(remote, true);
    sites.promote(remote, true);

    assertThat(scheduleOfRemote()).hasValue(MONTHLY);
  }

  @Test
  void aPromotionGuessesNoPolicyAfterTheLossOfTheRecord() throws IOException {
    startAndFollow();
    loseTheRecord();

    sites.promote(remote, true);

    assertThat(scheduleOfRemote()).isEmpty();
  }

  @Test
  void aRecreatedSourceCannotDisplaceTheHistoryOfAnEndedReplica() throws IOException {
    startAndFollow();
    forget();
    main.delete("v");
    sites.create("v");

    assertThatThrownBy(() -> sites.follow(remote, false))
        .hasMessageContaining("has followed another volume");
  }

  @Test
  void aDemotedVolumeAndItsReplicaHaveOnePolicy() throws IOException {
    startAndFollow();
    keep(SnapshotPolicy.parse("hourly=1"));
    sites.promote(remote, true);
    remote.execute(
        node -> node.volumes().schedules().set("v", SnapshotPolicy.parse("hourly=5"), false));
    sites.demote(remote);
    sites.follow(remote, false);

    for (int hour = 0; hour < 2; hour++) {
      sites.setCut(true);
      main.run(Duration.ofHours(1));
      sites.setCut(false);
      sites.transfer(remote, data);
    }
    remote.run(Duration.ofSeconds(5));
    assertThat(sites.snapshots(remote)).contains("replica-1");

    keep(MONTHLY);
    assertThat(scheduleOfRemote()).hasValue(MONTHLY);
  }

  @Test
  void aReplicaThatHasLostItsRecordContinuesItsHistory() throws IOException {
    startAndFollow();
    sites.transfer(remote, data);
    loseTheRecord();
    data = sites.write(main, 0, 1);

    assertThatThrownBy(() -> sites.follow(remote, false)).hasMessageContaining("was lost");
    sites.follow(remote, true);
    remote.run(Duration.ofSeconds(70));

    assertThat(
            SimulatedSites.images(remote)
                .filter(image -> Arrays.equals(SimulatedSites.data(image.getValue()), data)))
        .as("the snapshots with the new data")
        .isNotEmpty()
        .allMatch(
            image -> Integer.parseInt(image.getKey().name().substring("replica-".length())) > 2);
    assertLinkCarried(1);
  }

  @Test
  void aRecreatedSourceLeavesTheHistoryAlone() throws IOException {
    startAndFollow();
    List<String> history = sites.snapshots(remote);
    main.delete("v");
    sites.create("v");
    main.run(Duration.ofSeconds(80));

    assertThat(sites.snapshots(remote)).isEqualTo(history);
    assertThat(sites.reports(remote).getFirst().cause())
        .get()
        .asString()
        .contains("has been deleted");
    assertThatThrownBy(() -> sites.follow(remote, false)).hasMessageContaining("--force");
    sites.follow(remote, true);
    sites.transfer(remote, sites.write(main, 5, 2));
  }

  @Test
  void retentionKeepsTheNewestSnapshotAndOneThatHasAllItsCopies() throws IOException {
    startAndFollow();
    sites.transfer(remote, data);
    awaitCopies();
    String copied =
        sites.reports(remote).getFirst().snapshot().orElseThrow().substring("v@".length());
    remote.pools().getLast().setCapacity(2 << 20);
    remote.run(Duration.ofSeconds(6));

    for (int round = 0; round < 3; round++) {
      sites.transfer(remote, sites.write(main, round, 1));
    }
    remote.run(Duration.ofSeconds(5));

    String newest =
        sites.reports(remote).getFirst().snapshot().orElseThrow().substring("v@".length());
    assertThat(sites.snapshots(remote))
        .as("the kept snapshots")
        .containsExactlyInAnyOrder("replica-1", copied, newest);
  }

  private byte[] serve(UUID array, ByteBuffer request) throws IOException {
    byte[] bytes = bytesOf(request);
    return main.call(
        main.nodeRunning("v"), node -> node.volumes().replicas().serve(array, bytes, "", _ -> {}));
  }

  private static byte[] bytesOf(ByteBuffer filled) {
    byte[] bytes = new byte[filled.position()];
    filled.get(0, bytes);
    return bytes;
  }

  private static ByteBuffer request(int type) {
    return ByteBuffer.allocate(100).put((byte) 1).put((byte) type);
  }

  private static ByteBuffer begin(long token) {
    return request(2).putLong(token).putInt(1).putLong(token - 1).putLong(0);
  }

  @Test
  void aReplicaThatNeverConfirmsLeavesTwoSnapshotsAtMost() throws IOException {
    start(SimulatedVolumes.cluster(1, 2));
    UUID array = sites.grant(main, "v");

    List<CompletableFuture<byte[]>> results = new ArrayList<>();
    for (int token = 0; token < 6; token++) {
      byte[] bytes = bytesOf(begin(token));
      results.add(
          main.submit(
              main.nodeRunning("v"),
              node -> node.volumes().replicas().serve(array, bytes, "", _ -> {})));
    }
    main.await(
        "the requests have ended", () -> results.stream().allMatch(CompletableFuture::isDone));

    assertThat(transferSnapshots()).as("the transfer snapshots").hasSizeBetween(1, 2);
    var _ = serve(array, begin(100));
    assertThat(transferSnapshots()).containsExactly(ReplicaIds.transferName(100));
  }

  @Test
  void aNearlyFullSourceGivesUpItsTransferSnapshots() throws IOException {
    startAndFollow();
    sites.setCut(true);
    SimulatedPool pool = main.pools().getFirst();
    pool.setCapacity(pool.usedBytes() * 100 / 91);
    main.run(Duration.ofSeconds(30));

    assertThat(transferSnapshots()).as("the transfer snapshots").isEmpty();
    assertThat(states(main)).containsExactly(State.LATE);

    pool.setCapacity(1L << 30);
    sites.setCut(false);
    sites.transfer(remote, sites.write(main, 0, 1));
    assertThat(states(main)).containsExactly(State.CURRENT);
  }

  @Test
  void aGrantReachesOnlyTheTransferSnapshotsOfItsVolume() throws IOException {
    start(SimulatedVolumes.singleHost(1, 2));
    sites.create("w");
    main.execute(node -> node.volumes().snapshots().create("v", "manual", false));
    ByteBuffer foreign = ByteBuffer.wrap(serve(sites.grant(main, "w"), begin(7)));
    UUID array = sites.grant(main, "v");

    ByteBuffer checksums =
        request(5).putLong(foreign.getLong()).putLong(foreign.getLong()).put((byte) 0).putLong(0);
    assertThat(catchThrowable(() -> serve(array, checksums)))
        .as("the refusal to read another volume")
        .isNotNull()
        .hasMessageContaining("no longer has a snapshot");
    var _ = serve(array, begin(20));

    assertThat(sites.snapshots(main))
        .as("the snapshots of the source")
        .containsExactlyInAnyOrder(
            "manual", ReplicaIds.transferName(7), ReplicaIds.transferName(20));
  }

  @Test
  void aPlannedSwitchHasEveryWriteEvenAfterAnInterruptedTransfer() throws IOException {
    startAndFollow(SimulatedVolumes.cluster(1, 2));
    assertThatThrownBy(() -> sites.promote(remote, false)).hasMessageContaining("is still in use");
    sites.write(main, 1, BLOCKS - 1);
    interruptATransfer();
    data = sites.write(main, 0, 1);
    sites.demote(main);
    assertThatThrownBy(() -> sites.write(main, 0, 1)).hasMessageContaining("demoted");
    assertThatThrownBy(() -> sites.promote(remote, false))
        .hasMessageContaining("cannot be reached");

    sites.setCut(false);
    sites.promote(remote, false);

    sites.assertVolume(remote, data);
    assertThat(remote.status("v").orElseThrow().degraded()).isFalse();
    remote.run(Duration.ofSeconds(20));
    assertThat(states(main)).containsExactly(State.PROMOTED);
    assertThat(states(remote)).containsExactly(State.PROMOTED);
  }

  @Test
  void aFailbackSendsOnlyChangesAndKeepsTheDivergedData() throws IOException {
    startAndFollow();
    sites.setCut(true);
    byte[] diverged = sites.write(main, 11, 2);
    sites.promote(remote, true);
    sites.assertVolume(remote, data);
    data = sites.write(remote, 21, 3);

    sites.setCut(false);
    remote.run(Duration.ofSeconds(20));
    assertThat(states(main)).containsExactly(State.BOTH_PROMOTED);
    assertThat(states(remote)).containsExactly(State.BOTH_PROMOTED);
    assertThatThrownBy(() -> sites.follow(main, false)).hasMessageContaining("mirrorctl demote v");
    sites.demote(main);
    sites.follow(main, false);
    sites.transfer(main, data);
    assertLinkCarried(3);
    sites.demote(remote);
    Optional<String> undo = sites.promote(main, false).undo();

    sites.assertVolume(main, data);
    assertThat(
            SimulatedSites.images(main)
                .filter(image -> undo.equals(Optional.of(image.getKey().label())))
                .map(image -> SimulatedSites.data(image.getValue())))
        .as("the diverged data")
        .contains(diverged);

    // The other site follows again without a command.
    data = sites.write(main, 31, 1);
    main.await(
        "the replica has the new data",
        () ->
            SimulatedSites.images(remote)
                .anyMatch(image -> Arrays.equals(SimulatedSites.data(image.getValue()), data)));
    assertLinkCarried(1);
    main.run(Duration.ofSeconds(20));
    assertThat(states(main)).containsExactly(State.PROMOTED, State.CURRENT);
    assertThat(states(remote)).containsExactly(State.CURRENT);
  }

  @Test
  void aPromotionNeverPrefersTheOlderDataOfAnotherDemotedSite() throws IOException {
    startAndFollow();
    sites.demote(main);
    sites.promote(remote, false);
    data = sites.write(remote, 1, 2);
    sites.demote(remote);

    assertThatThrownBy(() -> sites.promote(remote, false))
        .hasMessageContaining("this site may have the newer data");
    sites.promote(remote, true);

    sites.assertVolume(remote, data);
  }

  @Test
  void aForcedFailbackUsesTheReceivedDataEvenAfterTheReplicaHasEnded() throws IOException {
    startAndFollow();
    sites.demote(main);
    sites.promote(remote, false);
    data = sites.write(remote, 1, 2);
    sites.follow(main, false);
    sites.transfer(main, data);
    main.execute(node -> node.volumes().replicas().forget("v"));

    sites.promote(main, true);

    sites.assertVolume(main, data);
  }

  @Test
  void transferSnapshotsThatWereOpenAtTheEndOfAReplicationAreDeletedLater() throws IOException {
    startAndFollow();
    var snapshot = new VolumeCopies.Source("v", transferSnapshots().getLast(), "");
    SnapshotReader reader =
        main.call(main.anyNode(), node -> node.volumes().copies().open(snapshot));
    main.execute(node -> node.volumes().replicas().forget("v"));
    assertThat(transferSnapshots()).contains(snapshot.name());

    main.execute(_ -> reader.close());

    main.await("the snapshots are gone", () -> transferSnapshots().isEmpty());
  }

  @Test
  void aDemotionOutlastsARestartAndAForcedPromotionUndoesIt() throws IOException {
    startAndFollow();
    sites.demote(main);
    main.stopNodes();
    main.startNodes();
    assertThatThrownBy(() -> sites.read(main)).hasMessageContaining("demoted");
    assertThatThrownBy(() -> sites.promote(main, false)).hasMessageContaining("--force");

    assertThat(sites.promote(main, true).snapshot()).isEmpty();

    sites.transfer(remote, sites.write(main, 1, 1));
  }

  @Test
  void bothSitesReportAnOutageOfHalfAnHour() throws IOException {
    startAndFollow();
    sites.setCut(true);

    main.run(Duration.ofMinutes(29));
    assertThat(states(main)).containsExactly(State.CURRENT);
    main.run(Duration.ofMinutes(2));

    assertThat(states(main)).containsExactly(State.LATE);
    assertThat(states(remote)).containsExactly(State.LATE);
    assertThat(sites.reports(remote).getFirst().cause()).hasValue("the source is unreachable");
  }

  /** What happens at a step of a transfer, at either site. */
  enum Fault {
    KILL_NODE,
    PAUSE_NODE,
    KILL_POOL,
    CUT_LINK
  }

  static Stream<Arguments> faults() {
    return Seeds.of(24)
        .boxed()
        .flatMap(seed -> Stream.of(Fault.values()).map(fault -> Arguments.of(fault, seed)));
  }

  @ParameterizedTest
  @MethodSource("faults")
  @Tag("slow")
  void everyInterruptedTransferEndsWithTheDataOfItsOrigin(Fault fault, long seed)
      throws IOException {
    startAndFollow(SimulatedVolumes.cluster(seed, 2));
    sites.write(main, 1, BLOCKS / 2);
    SimulatedVolumes site = seed % 2 == 0 ? main : remote;
    var remaining =
        new AtomicInteger(1 + main.simulation().random().nextInt(site == main ? 24 : 40));
    remote.setCountsFileWrites(true);
    site.setStepListener(step -> {
      if (remaining.decrementAndGet() == 0) {
        switch (fault) {
          case KILL_NODE -> step.node().process().kill();
          case PAUSE_NODE -> step.node().process().pause();
          case KILL_POOL -> step.pool().orElse(site.pools().getFirst()).setReachable(false);
          case CUT_LINK -> sites.setCut(true);
        }
      }
    });
    main.await("the fault", () -> remaining.get() <= 0);
    main.run(Duration.ofSeconds(30));
    sites.checkImages();
    sites.setCut(false);
    site.heal();
    main.awaitInSync("v");

    data = sites.write(main, 0, 4);
    sites.demote(main);
    sites.promote(remote, false);

    sites.checkImages();
    sites.assertVolume(remote, data);
    assertThat(transferSnapshots()).hasSizeLessThanOrEqualTo(2);
  }
}
