package io.mirrorctl.kubernetes.controller;

import static io.grpc.Status.ABORTED;
import static io.grpc.Status.ALREADY_EXISTS;
import static io.grpc.Status.INVALID_ARGUMENT;
import static io.grpc.Status.NOT_FOUND;
import static io.grpc.Status.OUT_OF_RANGE;
import static io.grpc.Status.RESOURCE_EXHAUSTED;
import static io.grpc.Status.UNAVAILABLE;
import static io.mirrorctl.kubernetes.controller.Requests.BLOCK;
import static io.mirrorctl.kubernetes.controller.Requests.MIB;
import static io.mirrorctl.kubernetes.controller.Requests.OTHER_UUID;
import static io.mirrorctl.kubernetes.controller.Requests.assertRefused;
import static io.mirrorctl.kubernetes.controller.Requests.deletion;
import static io.mirrorctl.kubernetes.controller.Requests.eventually;
import static io.mirrorctl.kubernetes.controller.Requests.expansion;
import static io.mirrorctl.kubernetes.controller.Requests.idOf;
import static io.mirrorctl.kubernetes.controller.Requests.mount;
import static io.mirrorctl.kubernetes.controller.Requests.namesake;
import static io.mirrorctl.kubernetes.controller.Requests.range;
import static io.mirrorctl.kubernetes.controller.Requests.restore;
import static io.mirrorctl.kubernetes.controller.Requests.snapshot;
import static io.mirrorctl.kubernetes.controller.Requests.snapshotDeletion;
import static io.mirrorctl.kubernetes.controller.Requests.validation;
import static io.mirrorctl.kubernetes.controller.Requests.volume;
import static org.assertj.core.api.Assertions.assertThat;
import static org.assertj.core.api.Assertions.assertThatIOException;

import io.mirrorctl.core.block.BlockDevice;
import io.mirrorctl.core.block.WriteOption;
import io.mirrorctl.core.env.Await;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.kubernetes.TestCluster;
import io.mirrorctl.kubernetes.csi.Driver;
import io.mirrorctl.kubernetes.csi.VolumeId;
import io.mirrorctl.kubernetes.proto.ControllerGrpc.ControllerBlockingStub;
import io.mirrorctl.kubernetes.proto.ControllerServiceCapability.RPC;
import io.mirrorctl.kubernetes.proto.CreateVolumeRequest;
import io.mirrorctl.kubernetes.proto.Empty;
import io.mirrorctl.kubernetes.proto.GetCapacityRequest;
import io.mirrorctl.kubernetes.proto.GetCapacityResponse;
import io.mirrorctl.kubernetes.proto.ListSnapshotsRequest;
import io.mirrorctl.kubernetes.proto.ListSnapshotsResponse;
import io.mirrorctl.kubernetes.proto.Snapshot;
import io.mirrorctl.kubernetes.proto.ValidateVolumeCapabilitiesResponse;
import io.mirrorctl.kubernetes.proto.Volume;
import io.mirrorctl.kubernetes.proto.VolumeCapability;
import io.mirrorctl.kubernetes.proto.VolumeCapability.AccessMode.Mode;
import io.mirrorctl.node.daemon.NodeRequest;
import io.mirrorctl.node.daemon.PoolOverview;
import io.mirrorctl.node.daemon.VolumeCopy;
import io.mirrorctl.node.daemon.VolumeProvisioning;
import io.mirrorctl.node.daemon.control.NodeClient;
import java.io.IOException;
import java.nio.ByteBuffer;
import java.nio.file.Path;
import java.util.ArrayList;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.concurrent.CompletableFuture;
import org.junit.jupiter.api.AfterAll;
import org.junit.jupiter.api.AfterEach;
import org.junit.jupiter.api.BeforeAll;
import org.junit.jupiter.api.Tag;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.io.TempDir;

/** Calls the Controller services of two hosts. Each test uses names of its own. */
@Tag("slow")
class ControllerServiceTest {
  private static final List<String> CREATED = new ArrayList<>();

  @TempDir static Path directory;
  private static TestCluster cluster;
  private static ControllerBlockingStub first;
  private static ControllerBlockingStub second;

  @BeforeAll
  static void start() throws Exception {
    cluster = TestCluster.startWithSnapshots(directory, 2);
    first = cluster.host(1).controller();
    second = cluster.host(2).controller();
  }

  @AfterAll
  static void stop() throws IOException {
    if (cluster != null) {
      cluster.close();
    }
  }

  @AfterEach
  void deleteEverything() {
    for (Snapshot one : list(ListSnapshotsRequest.newBuilder())) {
      var _ = first.deleteSnapshot(deletion(one));
    }
    for (String id : CREATED) {
      var _ = first.deleteVolume(deletion(id));
    }
    CREATED.clear();
    // No refused call has left a volume.
    eventually(() -> assertThat(cluster.volumes()).isEmpty());
  }

  private static Volume create(CreateVolumeRequest.Builder request) {
    Volume created = first.createVolume(request.build()).getVolume();
    CREATED.add(created.getVolumeId());
    return created;
  }

  private static Snapshot take(String name, Volume source) {
    return first.createSnapshot(snapshot(name, source.getVolumeId())).getSnapshot();
  }

  private static List<Snapshot> list(ListSnapshotsRequest.Builder request) {
    return snapshotsOf(second.listSnapshots(request.build()));
  }

  private static List<Snapshot> snapshotsOf(ListSnapshotsResponse page) {
    return page.getEntriesList().stream().map(ListSnapshotsResponse.Entry::getSnapshot).toList();
  }

  private static CreateVolumeRequest.Builder claimed(
      CreateVolumeRequest.Builder request, String claim) {
    return request
        .putParameters(Driver.CLAIM_NAMESPACE, "shop")
        .putParameters(Driver.CLAIM_NAME, claim);
  }

  private static PoolOverview.Volume shown(Volume created) throws IOException {
    return cluster.host(2).overview().volume(idOf(created).name()).orElseThrow();
  }

  private static void write(Volume target, long value) throws IOException {
    try (BlockDevice device = cluster.host(1).node().device(idOf(target).name())) {
      device.write(0, ByteBuffer.allocate(4096).putLong(0, value), WriteOption.ONLY_DURABLE);
    }
  }

  private static void assertContents(Volume target, long bytes, long value) throws IOException {
    try (BlockDevice device = cluster.host(1).node().device(idOf(target).name())) {
      assertThat(device.sizeBytes()).isEqualTo(bytes);
      ByteBuffer read = ByteBuffer.allocate(Math.toIntExact(bytes));
      device.read(0, read);
      assertThat(read.clear()).isEqualTo(ByteBuffer.allocate(read.capacity()).putLong(0, value));
    }
  }

  @Test
  void theCapabilitiesNameEveryOptionalCall() {
    assertThat(first.controllerGetCapabilities(Empty.getDefaultInstance()).getCapabilitiesList())
        .extracting(one -> one.getRpc().getType())
        .contains(
            RPC.Type.CREATE_DELETE_VOLUME,
            RPC.Type.GET_CAPACITY,
            RPC.Type.CREATE_DELETE_SNAPSHOT,
            RPC.Type.LIST_SNAPSHOTS,
            RPC.Type.EXPAND_VOLUME);
  }

  @Test
  void anyHostRepeatsACreationAndADeletion() {
    var request =
        claimed(volume("pvc-1", MIB + 1), "data-postgres-0")
            .putParameters("csi.storage.k8s.io/pv/name", "pvc-1");
    request.getAccessibilityRequirementsBuilder().addRequisite(cluster.driver().topology());
    Volume created = create(request);

    assertThat(created.getVolumeId()).matches("data-postgres--[a-z2-7]{16}/[-0-9a-f]{36}");
    assertThat(created.getCapacityBytes()).isEqualTo(MIB + 4096);
    assertThat(created.getAccessibleTopologyList()).containsExactly(cluster.driver().topology());
    assertThat(second.createVolume(request.build()).getVolume()).isEqualTo(created);
    assertThat(create(request.clone().setCapacityRange(range(MIB, 2 * MIB)))).isEqualTo(created);
    eventually(() -> assertThat(shown(created).claim()).contains("shop/data-postgres-0"));
    assertRefused(
        ALREADY_EXISTS,
        "1052672 bytes",
        () -> create(request.clone().setCapacityRange(range(2 * MIB, 0))));
    assertRefused(
        ALREADY_EXISTS,
        "1052672 bytes",
        () -> create(request.clone().setCapacityRange(range(MIB, MIB))));
    assertRefused(
        ALREADY_EXISTS, "2 members", () -> create(request.clone().putParameters("members", "3")));

    var _ = second.deleteVolume(deletion(created.getVolumeId()));
    var _ = first.deleteVolume(deletion(created.getVolumeId()));
    eventually(() ->
        assertThat(cluster.entries())
            .noneMatch(path -> path.contains(idOf(created).uuid().toString())));
  }

  @Test
  void theIdOfADeletedVolumeDoesNotReachItsSuccessor() {
    String old = create(volume("reused", MIB)).getVolumeId();
    var _ = first.deleteVolume(deletion(old));
    Volume successor = create(volume("reused", MIB));

    var _ = second.deleteVolume(deletion(old));
    assertRefused(
        NOT_FOUND, "UUID", () -> second.controllerExpandVolume(expansion(old, 2 * MIB, 0)));
    assertRefused(NOT_FOUND, "UUID", () -> second.createSnapshot(snapshot("s", old)));
    assertRefused(
        NOT_FOUND, "UUID", () -> second.validateVolumeCapabilities(validation(old, BLOCK)));
    assertThat(create(volume("reused", MIB))).isEqualTo(successor);
  }

  @Test
  void thePreferredHostGetsACopy() {
    for (String host : List.of("h2", "h2", "h1")) {
      Volume created =
          create(
              volume("near-" + CREATED.size(), MIB)
                  .putParameters("members", "1")
                  .putParameters(Driver.PREFERRED_HOST, host));
      eventually(() -> assertThat(shown(created).pools()).containsExactly(host + ":p"));
    }
    Volume elsewhere = create(volume("far", MIB).putParameters(Driver.PREFERRED_HOST, "h9"));
    eventually(() -> assertThat(shown(elsewhere).pools()).hasSize(2));
  }

  @Test
  void aVolumeWithoutARequiredSizeRespectsTheLimit() {
    assertThat(create(volume("limited", 0).setCapacityRange(range(0, MIB + 1))).getCapacityBytes())
        .isEqualTo(MIB);
  }

  @Test
  void badCreationsAreRefused() {
    assertRefused(INVALID_ARGUMENT, "no name", () -> create(volume("", MIB)));
    assertRefused(
        INVALID_ARGUMENT,
        "volume_capabilities",
        () -> create(volume("v", MIB).clearVolumeCapabilities()));
    Map.of(
            "incomplete", VolumeCapability.getDefaultInstance(),
            "btrfs", mount("btrfs", Mode.SINGLE_NODE_WRITER),
            "two hosts", mount("ext4", Mode.MULTI_NODE_MULTI_WRITER))
        .forEach((text, capability) ->
            assertRefused(
                INVALID_ARGUMENT,
                text,
                () -> create(volume("v", MIB).addVolumeCapabilities(capability))));
    for (String members : List.of("", "0", "9", "-1", "two")) {
      assertRefused(
          INVALID_ARGUMENT,
          "1 to 8",
          () -> create(volume("v", MIB).putParameters("members", members)));
    }
    assertRefused(
        INVALID_ARGUMENT,
        "replicas",
        () -> create(volume("v", MIB).putParameters("replicas", "2")));
    assertRefused(
        INVALID_ARGUMENT, "cannot be a claim", () -> create(claimed(volume("v", MIB), "a\nb")));
    assertRefused(INVALID_ARGUMENT, "-1", () -> create(volume("v", -1)));
    assertRefused(
        INVALID_ARGUMENT,
        "limit",
        () -> create(volume("v", 0).setCapacityRange(range(2 * MIB, MIB))));
    assertRefused(
        OUT_OF_RANGE,
        "limit",
        () -> create(volume("v", 0).setCapacityRange(range(MIB + 1, MIB + 2))));
    assertRefused(OUT_OF_RANGE, "at most 32", () -> create(volume("v", Long.MAX_VALUE)));
    assertRefused(RESOURCE_EXHAUSTED, "unpromised space", () -> create(volume("v", 32L << 40)));
    assertRefused(
        RESOURCE_EXHAUSTED,
        "3 pools",
        () -> create(volume("v", MIB).putParameters("members", "3")));

    var foreign = volume("v", MIB);
    foreign
        .getAccessibilityRequirementsBuilder()
        .addRequisiteBuilder()
        .putSegments(Driver.TOPOLOGY_KEY, "other");
    assertRefused(RESOURCE_EXHAUSTED, "other", () -> create(foreign));
    var clone = volume("v", MIB);
    clone.getVolumeContentSourceBuilder().getVolumeBuilder().setVolumeId("v/" + OTHER_UUID);
    assertRefused(INVALID_ARGUMENT, "only a snapshot", () -> create(clone));
    assertRefused(INVALID_ARGUMENT, "snapshot_id", () -> create(restore("v", MIB, "")));
    assertRefused(NOT_FOUND, "not the ID", () -> create(restore("v", MIB, "nonsense")));
    assertRefused(NOT_FOUND, "no snapshot", () -> create(restore("v", MIB, "a@b/" + OTHER_UUID)));
  }

  @Test
  void missingIdsAreInvalidAndMalformedOnesAreAbsent() {
    assertRefused(INVALID_ARGUMENT, "volume_id", () -> first.deleteVolume(deletion("")));
    assertRefused(
        INVALID_ARGUMENT, "snapshot_id", () -> first.deleteSnapshot(snapshotDeletion("")));
    assertRefused(
        INVALID_ARGUMENT, "volume_id", () -> first.controllerExpandVolume(expansion("", MIB, 0)));
    assertRefused(
        INVALID_ARGUMENT,
        "capacity_range",
        () -> first.controllerExpandVolume(expansion("v", 0, 0)));
    assertRefused(
        INVALID_ARGUMENT,
        "volume_id",
        () -> first.validateVolumeCapabilities(validation("", BLOCK)));
    assertRefused(
        INVALID_ARGUMENT,
        "volume_capabilities",
        () ->
            first.validateVolumeCapabilities(
                validation("v", BLOCK).toBuilder().clearVolumeCapabilities().build()));
    assertRefused(INVALID_ARGUMENT, "no name", () -> first.createSnapshot(snapshot("", "v")));
    assertRefused(
        INVALID_ARGUMENT, "source_volume_id", () -> first.createSnapshot(snapshot("s", "")));
    assertRefused(
        INVALID_ARGUMENT,
        "keep",
        () ->
            first.createSnapshot(
                snapshot("s", "v").toBuilder().putParameters("keep", "1").build()));
    assertRefused(
        INVALID_ARGUMENT,
        "max_entries",
        () -> list(ListSnapshotsRequest.newBuilder().setMaxEntries(-1)));
    assertRefused(
        ABORTED,
        "starting_token",
        () -> list(ListSnapshotsRequest.newBuilder().setStartingToken("x")));
    for (String id :
        List.of(
            "x", "/", "v/x", "v@s/x", "_v/" + OTHER_UUID, "v/" + OTHER_UUID, "v@s/" + OTHER_UUID)) {
      var _ = first.deleteVolume(deletion(id));
      var _ = first.deleteSnapshot(snapshotDeletion(id));
      assertRefused(NOT_FOUND, "UUID", () -> first.controllerExpandVolume(expansion(id, MIB, 0)));
      assertRefused(
          NOT_FOUND, "UUID", () -> first.validateVolumeCapabilities(validation(id, BLOCK)));
      assertRefused(NOT_FOUND, "UUID", () -> first.createSnapshot(snapshot("s", id)));
    }
  }

  @Test
  void onlySupportedCapabilitiesAreConfirmed() {
    String id = create(volume("validated", MIB)).getVolumeId();
    var supported = validation(id, BLOCK);
    assertThat(
            second.validateVolumeCapabilities(supported).getConfirmed().getVolumeCapabilitiesList())
        .containsExactly(BLOCK);
    Map.of(
            "two hosts", validation(id, mount("", Mode.MULTI_NODE_READER_ONLY)),
            "2 members", supported.toBuilder().putParameters("members", "3").build())
        .forEach((text, request) -> {
          ValidateVolumeCapabilitiesResponse response = second.validateVolumeCapabilities(request);
          assertThat(response.hasConfirmed()).isFalse();
          assertThat(response.getMessage()).contains(text);
        });
  }

  @Test
  void aVolumeGrowsButNeverShrinks() throws IOException {
    Volume created = create(volume("grown", MIB));
    String id = created.getVolumeId();
    write(created, 7);
    var response = first.controllerExpandVolume(expansion(id, 3 * MIB, 0));

    assertThat(response.getCapacityBytes()).isEqualTo(3 * MIB);
    assertThat(response.getNodeExpansionRequired()).isTrue();
    assertThat(second.controllerExpandVolume(expansion(id, 3 * MIB, 0))).isEqualTo(response);
    assertThat(second.controllerExpandVolume(expansion(id, 2 * MIB, 0))).isEqualTo(response);
    assertRefused(
        OUT_OF_RANGE, "cannot shrink", () -> first.controllerExpandVolume(expansion(id, MIB, MIB)));
    assertRefused(
        OUT_OF_RANGE, "bitmap", () -> first.controllerExpandVolume(expansion(id, 32L << 40, 0)));
    assertRefused(
        RESOURCE_EXHAUSTED,
        "unpromised",
        () -> first.controllerExpandVolume(expansion(id, 1L << 40, 0)));
    assertContents(created, 3 * MIB, 7);
  }

  @Test
  void theCapacityFollowsTheVolumes() {
    var request = GetCapacityRequest.newBuilder();
    GetCapacityResponse before =
        first.getCapacity(request.setAccessibleTopology(cluster.driver().topology()).build());
    long largest = before.getMaximumVolumeSize().getValue();
    assertThat(largest).isBetween(1024 * MIB, before.getAvailableCapacity());

    var _ = create(volume("counted", 16 * MIB));
    assertThat(second.getCapacity(request.build()).getMaximumVolumeSize().getValue())
        .isLessThan(largest);
    assertThat(
            first
                .getCapacity(request.clone().putParameters("members", "3").build())
                .getAvailableCapacity())
        .isZero();
    assertRefused(
        INVALID_ARGUMENT,
        "1 to 8",
        () -> first.getCapacity(request.clone().putParameters("members", "x").build()));
    request.getAccessibleTopologyBuilder().putSegments(Driver.TOPOLOGY_KEY, "other");
    assertThat(first.getCapacity(request.build()).getAvailableCapacity()).isZero();
  }

  @Test
  void snapshotsAreTakenOnceAndListed() {
    Volume one = create(volume("one", MIB));
    Volume two = create(volume("two", MIB));
    Snapshot a = take("a", one);
    Snapshot b = take("b", one);
    Snapshot c = take("c", two);

    assertThat(a.getSourceVolumeId()).isEqualTo(one.getVolumeId());
    assertThat(a.getSizeBytes()).isEqualTo(MIB);
    assertThat(a.getReadyToUse()).isTrue();
    assertThat(a.getCreationTime().getSeconds()).isPositive();
    assertThat(second.createSnapshot(snapshot("a", one.getVolumeId())).getSnapshot()).isEqualTo(a);
    assertRefused(ALREADY_EXISTS, one.getVolumeId(), () -> take("a", two));

    assertThat(list(ListSnapshotsRequest.newBuilder().setSourceVolumeId(one.getVolumeId())))
        .containsExactly(a, b);
    assertThat(list(ListSnapshotsRequest.newBuilder().setSnapshotId(c.getSnapshotId())))
        .containsExactly(c);
    assertThat(list(ListSnapshotsRequest.newBuilder().setSnapshotId("x"))).isEmpty();
    assertThat(
            list(ListSnapshotsRequest.newBuilder().setSourceVolumeId(namesake(one.getVolumeId()))))
        .isEmpty();
    ListSnapshotsResponse page =
        first.listSnapshots(ListSnapshotsRequest.newBuilder().setMaxEntries(2).build());
    assertThat(snapshotsOf(page)).containsExactly(a, b);

    var _ = first.deleteSnapshot(snapshotDeletion(namesake(b.getSnapshotId())));
    var _ = first.deleteSnapshot(deletion(a));
    var _ = second.deleteSnapshot(deletion(a));
    assertThat(list(ListSnapshotsRequest.newBuilder().setStartingToken(page.getNextToken())))
        .containsExactly(c);
    assertThat(list(ListSnapshotsRequest.newBuilder())).containsExactly(b, c);
  }

  @Test
  void aSnapshotOutlivesItsVolumeAndARestoreOutlivesItsSnapshot() throws IOException {
    Volume original = create(volume("original", 2 * MIB));
    write(original, 7);
    Snapshot taken = take("monday", original);
    String id = taken.getSnapshotId();
    write(original, 8);
    assertRefused(ALREADY_EXISTS, "no snapshot", () -> create(restore("original", 2 * MIB, id)));
    var _ = first.deleteVolume(deletion(original.getVolumeId()));
    assertThat(take("monday", original)).isEqualTo(taken);

    assertRefused(OUT_OF_RANGE, "2097152 bytes", () -> create(restore("small", MIB, id)));
    assertRefused(RESOURCE_EXHAUSTED, "unpromised", () -> create(restore("huge", 1L << 40, id)));
    assertRefused(NOT_FOUND, "UUID", () -> create(restore("other", 2 * MIB, namesake(id))));
    assertContents(create(restore("same", 0, id)), 2 * MIB, 7);
    var request = claimed(restore("larger", 4 * MIB, id), "copy");
    Volume larger = create(request);
    assertContents(larger, 4 * MIB, 7);
    assertThat(larger.getContentSource()).isEqualTo(request.getVolumeContentSource());
    eventually(() -> assertThat(shown(larger).claim()).contains("shop/copy"));

    var _ = first.deleteSnapshot(deletion(taken));
    assertThat(second.createVolume(request.build()).getVolume()).isEqualTo(larger);
    assertRefused(
        ALREADY_EXISTS, "the snapshot", () -> create(request.clone().clearVolumeContentSource()));
  }

  @Test
  void aRestoreWhoseDriverWasKilledIsRepeated() throws IOException {
    Volume original = create(volume("source", 2 * MIB));
    write(original, 7);
    String id = take("tuesday", original).getSnapshotId();
    var interrupted =
        new VolumeProvisioning.Create(
            Names.derive("cut", "cut"),
            4 * MIB,
            0,
            2,
            Names.parseSnapshotId(id),
            Optional.empty(),
            Optional.empty());
    // The first report arrives when the files exist, and before they are filled.
    assertThatIOException()
        .isThrownBy(() ->
            cluster
                .host(2)
                .driver()
                .node()
                .call(
                    interrupted,
                    VolumeCopy.Progress.class,
                    _ -> {
                      throw new IOException("killed");
                    }))
        .withMessage("killed");

    Volume restored = create(restore("cut", 4 * MIB, id));

    assertThat(idOf(restored).name()).isEqualTo(interrupted.array());
    eventually(() -> assertContents(restored, 4 * MIB, 7));
    eventually(() -> assertThat(cluster.host(1).overview().files()).isEmpty());
  }

  @Test
  void aConcurrentCallIsAborted() throws IOException {
    var sending = new CompletableFuture<Boolean>();
    var released = new CompletableFuture<Boolean>();
    var node =
        new NodeClient(
            cluster.driver().node().socket(),
            new NodeClient.Observer() {
              @Override
              public void onSending(NodeRequest<?> request) {
                sending.complete(true);
                boolean _ = released.join();
              }
            });
    ControllerBlockingStub slow =
        cluster.serve(new Driver(TestCluster.NAME, "h1", node, Env.system()));
    CreateVolumeRequest request = volume("slow", MIB).build();
    var earlier = Await.start(Env.system().ioOrHere(), () -> slow.createVolume(request));
    boolean _ = sending.join();
    try {
      assertRefused(ABORTED, "still running", () -> slow.createVolume(request));
    } finally {
      released.complete(true);
    }
    // Another host's driver races with the first call, and only one of them creates the volume.
    assertThat(create(request.toBuilder())).isEqualTo(earlier.join().getVolume());
  }

  @Test
  void findingAVolumeDoesNotReadTheRecordsOfTheOthers() throws Exception {
    int count = 8;
    for (int i = 0; i < count; i++) {
      var _ = create(volume("many" + i, MIB));
    }
    var id = VolumeId.require(CREATED.getFirst());
    var node = cluster.host(1).node();

    // The node's background work also reads, so one quiet attempt suffices.
    eventually(() -> {
      long before = node.execute(new NodeRequest.Members()).zookeeper().reads();
      var found = node.execute(new VolumeProvisioning.Find(id.name(), id.uuid()));
      long after = node.execute(new NodeRequest.Members()).zookeeper().reads();
      assertThat(found.uuid()).isEqualTo(id.uuid());
      assertThat(after - before).isLessThan(count);
    });
  }

  @Test
  void noCallSucceedsWithoutItsNode() throws Exception {
    cluster.host(2).stopNode();
    Volume created;
    try {
      created = create(volume("missed", MIB));
      String id = created.getVolumeId();
      assertRefused(
          UNAVAILABLE, "no node", () -> second.createVolume(volume("missed", MIB).build()));
      assertRefused(UNAVAILABLE, "no node", () -> second.deleteVolume(deletion(id)));
      assertRefused(
          UNAVAILABLE, "no node", () -> second.controllerExpandVolume(expansion(id, 2 * MIB, 0)));
      assertRefused(
          UNAVAILABLE, "no node", () -> second.validateVolumeCapabilities(validation(id, BLOCK)));
      assertRefused(
          UNAVAILABLE,
          "no node",
          () -> second.getCapacity(GetCapacityRequest.getDefaultInstance()));
      assertRefused(UNAVAILABLE, "no node", () -> second.createSnapshot(snapshot("s", id)));
      assertRefused(
          UNAVAILABLE,
          "no node",
          () -> second.deleteSnapshot(snapshotDeletion("v@s/" + OTHER_UUID)));
      assertRefused(
          UNAVAILABLE,
          "no node",
          () -> second.listSnapshots(ListSnapshotsRequest.getDefaultInstance()));
    } finally {
      cluster.host(2).startNode();
    }
    // The node was down when the volume was created.
    var _ = second.deleteVolume(deletion(created.getVolumeId()));
    assertRefused(
        NOT_FOUND,
        "UUID",
        () -> first.validateVolumeCapabilities(validation(created.getVolumeId(), BLOCK)));
  }
}
