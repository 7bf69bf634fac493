package io.mirrorctl.kubernetes;

import static java.nio.file.StandardOpenOption.CREATE;
import static java.nio.file.StandardOpenOption.SYNC;
import static java.nio.file.StandardOpenOption.WRITE;
import static org.assertj.core.api.Assertions.assertThat;
import static org.assertj.core.api.Assertions.assertThatThrownBy;
import static org.awaitility.Awaitility.await;

import com.google.common.io.Closer;
import io.fabric8.kubernetes.api.model.Node;
import io.fabric8.kubernetes.api.model.NodeBuilder;
import io.fabric8.kubernetes.api.model.PersistentVolume;
import io.fabric8.kubernetes.api.model.Pod;
import io.fabric8.kubernetes.api.model.Taint;
import io.fabric8.kubernetes.api.model.storage.CSINode;
import io.fabric8.kubernetes.api.model.storage.CSINodeBuilder;
import io.fabric8.kubernetes.client.KubernetesClient;
import io.grpc.Status.Code;
import io.grpc.StatusRuntimeException;
import io.mirrorctl.core.TestTimeout;
import io.mirrorctl.core.block.HostPrerequisites;
import io.mirrorctl.core.block.MountPoint;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.kubernetes.csi.Driver;
import io.mirrorctl.kubernetes.csi.VolumeId;
import io.mirrorctl.kubernetes.eviction.PodEviction;
import io.mirrorctl.kubernetes.proto.CapacityRange;
import io.mirrorctl.kubernetes.proto.ControllerExpandVolumeRequest;
import io.mirrorctl.kubernetes.proto.CreateVolumeRequest;
import io.mirrorctl.kubernetes.proto.DeleteVolumeRequest;
import io.mirrorctl.kubernetes.proto.Empty;
import io.mirrorctl.kubernetes.proto.NodeExpandVolumeRequest;
import io.mirrorctl.kubernetes.proto.NodeGetVolumeStatsRequest;
import io.mirrorctl.kubernetes.proto.NodePublishVolumeRequest;
import io.mirrorctl.kubernetes.proto.NodeStageVolumeRequest;
import io.mirrorctl.kubernetes.proto.NodeUnpublishVolumeRequest;
import io.mirrorctl.kubernetes.proto.NodeUnstageVolumeRequest;
import io.mirrorctl.kubernetes.proto.VolumeCapability;
import io.mirrorctl.kubernetes.proto.VolumeCapability.AccessMode.Mode;
import io.mirrorctl.nbd.failover.PodHolder;
import io.mirrorctl.node.answer.ExitCode;
import io.mirrorctl.node.daemon.NodeRequest;
import java.io.IOException;
import java.io.RandomAccessFile;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.List;
import java.util.UUID;
import org.assertj.core.api.ThrowableAssert.ThrowingCallable;
import org.junit.jupiter.api.AfterAll;
import org.junit.jupiter.api.AfterEach;
import org.junit.jupiter.api.BeforeAll;
import org.junit.jupiter.api.Tag;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.io.TempDir;

/** Stages volumes and evicts pods with real nodes, devices and an API server, but no kubelet. */
@Tag("slow")
class PodVolumesTest {
  private static final VolumeCapability EXT4 = fileSystem("ext4");
  private static final VolumeCapability RAW = raw(Mode.SINGLE_NODE_MULTI_WRITER);
  private static final Closer RESOURCES = Closer.create();

  @TempDir static Path directory;
  private static KubernetesClient api;
  private static String namespace;
  private static TestCluster cluster;
  private static PodHost first;
  private static PodHost second;

  @BeforeAll
  static void start() throws Exception {
    HostPrerequisites.requireRoot();
    HostPrerequisites.requirePrograms("losetup", "mkfs.ext4", "mkfs.xfs");
    TestApiServer server = TestApiServer.get();
    api = server.admin();
    namespace = server.newNamespace();
    cluster = TestCluster.start(directory, 2);
    RESOURCES.register(cluster::close);
    first = new PodHost(directory.resolve("1"), cluster.host(1).driver(), server);
    RESOURCES.register(first::close);
    second = new PodHost(directory.resolve("2"), cluster.host(2).driver(), server);
    RESOURCES.register(second::close);
    for (String host : List.of("h1", "h2")) {
      Node node =
          api.resource(
                  new NodeBuilder()
                      .withNewMetadata()
                      .withName(host)
                      .addToLabels(Driver.TOPOLOGY_KEY, TestCluster.NAME)
                      .endMetadata()
                      .build())
              .create();
      RESOURCES.register(() -> api.resource(node).delete());
      // A kubelet makes this object before any driver has registered.
      CSINode drivers =
          api.resource(
                  new CSINodeBuilder()
                      .withNewMetadata()
                      .withName(host)
                      .endMetadata()
                      .withNewSpec()
                      .endSpec()
                      .build())
              .create();
      RESOURCES.register(() -> api.resource(drivers).delete());
      setReady(host, true);
    }
  }

  @AfterAll
  static void stop() throws IOException {
    RESOURCES.close();
  }

  @AfterEach
  void nothingIsLeft() throws IOException {
    assertThat(first.volumes()).isEmpty();
    assertThat(second.volumes()).isEmpty();
  }

  @Test
  void aFileSystemOutlivesTheDriverAndFollowsItsPod() throws Exception {
    String volume = create("follows", 300);
    VolumeCapability xfs = fileSystem("xfs");
    stage(first, volume, xfs);
    Path mount = publish(first, volume, xfs, newUid(), false);
    first.killAndRestartDriver();
    write(mount, "kept");
    stage(first, volume, xfs);
    assertRefused(() -> unstage(first, volume), Code.FAILED_PRECONDITION, "is still mounted");
    assertRefused(() -> delete(volume), Code.FAILED_PRECONDITION, "h1");

    var larger = CapacityRange.newBuilder().setRequiredBytes(600L << 20);
    var _ =
        cluster
            .controller()
            .controllerExpandVolume(
                ControllerExpandVolumeRequest.newBuilder()
                    .setVolumeId(volume)
                    .setCapacityRange(larger)
                    .build());
    var _ =
        first
            .node()
            .nodeExpandVolume(
                NodeExpandVolumeRequest.newBuilder()
                    .setVolumeId(volume)
                    .setVolumePath(mount.toString())
                    .setCapacityRange(larger)
                    .build());
    assertThat(totalBytes(first, volume, mount)).isGreaterThan(500L << 20);
    assertThat(first.mirrorctl("detach", volume.substring(0, volume.indexOf('/')), "--force"))
        .isEqualTo(ExitCode.PROTECTED.code());

    // A pod with the host's root directory has a private copy of all mounts. It drops those of
    // concurrent tests, whose devices it would keep busy.
    String pod =
        "awk '$2 ~ /junit/ { print $2 }' /proc/mounts | grep -vF \"$0\" | xargs -r umount -lq; echo; exec cat";
    Process copy =
        new ProcessBuilder("unshare", "--mount", "sh", "-c", pod, directory.toString()).start();
    try {
      assertThat(copy.getInputStream().read()).isEqualTo('\n');
      remove(first, volume, mount);
    } finally {
      copy.destroy();
    }
    remove(first, volume, mount);
    assertThat(mount).doesNotExist();

    // A kubelet can skip the staging, for example after a reboot.
    Path moved = publish(second, volume, xfs, newUid(), true);
    assertThat(moved.resolve("file")).hasContent("kept");
    assertThatThrownBy(() -> write(moved, "changed")).hasMessageContaining("Read-only");
    remove(second, volume, moved);
    delete(volume);
  }

  @Test
  void dataIsNeverFormatted() throws Exception {
    String volume = create("precious", 64);
    Path device = publish(first, volume, RAW, newUid(), false);
    assertThat(totalBytes(first, volume, device)).isEqualTo(64 << 20);
    try (var disk = new RandomAccessFile(device.toFile(), "rws")) {
      disk.seek(40 << 20);
      disk.writeUTF("precious");
    }
    remove(first, volume, device);

    assertRefused(() -> stage(first, volume, EXT4), Code.FAILED_PRECONDITION, "was not formatted");
    assertThat(first.volumes()).isEmpty();

    VolumeCapability shared = raw(Mode.MULTI_NODE_MULTI_WRITER);
    Path again = publish(second, volume, shared, newUid(), false);
    try (var disk = new RandomAccessFile(again.toFile(), "r")) {
      disk.seek(40 << 20);
      assertThat(disk.readUTF()).isEqualTo("precious");
    }
    assertRefused(() -> stage(second, volume, RAW), Code.ALREADY_EXISTS, "another access mode");
    remove(second, volume, again);
  }

  @Test
  void badRequestsChangeNothing() throws Exception {
    String volume = create("bad", 64);
    String other = volume.substring(0, volume.indexOf('/') + 1) + UUID.randomUUID();
    assertRefused(() -> stage(first, "", EXT4), Code.INVALID_ARGUMENT, "volume_id");
    assertRefused(() -> stage(first, "../x", EXT4), Code.NOT_FOUND, "NAME/UUID");
    assertRefused(() -> stage(first, other, EXT4), Code.NOT_FOUND, "");
    assertRefused(() -> stage(first, volume, fileSystem("ntfs")), Code.INVALID_ARGUMENT, "ntfs");
    assertRefused(
        () ->
            first
                .node()
                .nodeStageVolume(
                    NodeStageVolumeRequest.newBuilder()
                        .setVolumeId(volume)
                        .setStagingTargetPath("relative")
                        .setVolumeCapability(EXT4)
                        .build()),
        Code.INVALID_ARGUMENT,
        "absolute");

    String pod = newUid();
    Path mount = publish(first, volume, EXT4, pod, false);
    assertRefused(() -> publish(first, volume, EXT4, pod, true), Code.ALREADY_EXISTS, "writable");
    assertRefused(() -> totalBytes(first, volume, directory), Code.NOT_FOUND, "is not mounted");
    unstage(first, other);
    write(mount, "still works");
    remove(first, volume, mount);
    assertRefused(
        () -> stage(first, volume, fileSystem("xfs")), Code.FAILED_PRECONDITION, "holds ext4");
  }

  @Test
  void thePodsOfASilentHostMoveAndCannotWriteAgain() throws Exception {
    String volume = create("moves", 64);
    bind("moves", volume);
    Pod pod = pod("movable", "moves", "StatefulSet", "true");
    List<Pod> exempt =
        List.of(
            pod("daemon", "moves", "DaemonSet", "true"),
            pod("opted-out", "moves", "StatefulSet", "false"),
            pod("unrelated", "another-claim", "StatefulSet", "true"));
    Path old = publish(first, volume, EXT4, pod.getMetadata().getUid(), false);
    write(old, "synced");
    assertThat(taints("h1")).isEmpty();

    // A new driver waits two minutes before it judges a holder that it has not seen renew.
    long renewals = renewals();
    await().atMost(TestTimeout.AFTER).until(() -> renewals() > renewals + 1);
    first.signalSupervisor("STOP");
    await().atMost(TestTimeout.AFTER).until(() -> api.resource(pod).get() == null);
    assertThat(taints("h1")).containsExactly("csi.mirrorctl.io/unavailable");
    assertRefused(
        () -> publish(first, volume, EXT4, newUid(), false), Code.UNAVAILABLE, "a deleted pod");
    Path replacement = publish(second, volume, EXT4, newUid(), false);
    first.signalSupervisor("CONT");

    assertThatThrownBy(() -> write(old, "too late")).isInstanceOf(IOException.class);
    assertThat(replacement.resolve("file")).hasContent("synced");
    await().atMost(TestTimeout.AFTER).until(() -> !first.holdsLease());
    assertThat(MountPoint.exists(old)).as("a restarted container gets no empty directory").isTrue();
    assertRefused(
        () -> publish(first, volume, EXT4, newUid(), false),
        Code.FAILED_PRECONDITION,
        "failed device");
    remove(first, volume, old);
    await().atMost(TestTimeout.AFTER).until(() -> taints("h1").isEmpty());
    assertThat(exempt).allMatch(one -> api.resource(one).get() != null);
    remove(second, volume, replacement);
  }

  @Test
  void aHostWithoutAKubeletLosesTheVolumeOfADeletedPod() throws Exception {
    String volume = create("forced", 64);
    bind("forced", volume);
    Path old = publish(second, volume, EXT4, newUid(), false);
    Files.writeString(old.resolve("file"), "not synced");
    setReady("h2", false);
    try {
      Path replacement = publish(first, volume, EXT4, newUid(), false);
      assertThat(replacement.resolve("file")).hasContent("not synced");
      assertThatThrownBy(() -> write(old, "too late")).isInstanceOf(IOException.class);
      remove(first, volume, replacement);
      remove(second, volume, old);
    } finally {
      setReady("h2", true);
    }
  }

  @Test
  void aPodKeepsItsVolumeOnANodeWhoseHostIsUnknown() throws Exception {
    var volume = new VolumeId("renamed", UUID.randomUUID());
    bind("renamed", volume.toString());
    Pod pod = pod("running", "renamed", "StatefulSet", "false");

    // The node h1 has no registered driver, so nothing shows that its host has another name.
    var driver = new Driver(TestCluster.NAME, "h3", cluster.driver().node(), Env.system());
    try (var eviction = PodEviction.start(api, driver)) {
      assertThat(eviction.hasAbandoned("storage1", volume, true)).isFalse();
      api.resource(pod).withGracePeriod(0).delete();
      assertThat(eviction.hasAbandoned("storage1", volume, true)).isTrue();
    }
  }

  private static VolumeCapability fileSystem(String type) {
    return raw(Mode.SINGLE_NODE_MULTI_WRITER).toBuilder()
        .setMount(VolumeCapability.MountVolume.newBuilder().setFsType(type))
        .build();
  }

  private static VolumeCapability raw(Mode mode) {
    return VolumeCapability.newBuilder()
        .setBlock(Empty.getDefaultInstance())
        .setAccessMode(VolumeCapability.AccessMode.newBuilder().setMode(mode))
        .build();
  }

  private static String newUid() {
    return UUID.randomUUID().toString();
  }

  private static String create(String name, long mebibytes) {
    return cluster
        .controller()
        .createVolume(
            CreateVolumeRequest.newBuilder()
                .setName(name)
                .addVolumeCapabilities(RAW)
                .setCapacityRange(CapacityRange.newBuilder().setRequiredBytes(mebibytes << 20))
                .build())
        .getVolume()
        .getVolumeId();
  }

  private static void delete(String volume) {
    var _ =
        cluster
            .controller()
            .deleteVolume(DeleteVolumeRequest.newBuilder().setVolumeId(volume).build());
  }

  private static String staging(PodHost host, String volume) {
    return host.path("staging-" + volume.hashCode()).toString();
  }

  private static void stage(PodHost host, String volume, VolumeCapability capability) {
    var _ =
        host.node()
            .nodeStageVolume(
                NodeStageVolumeRequest.newBuilder()
                    .setVolumeId(volume)
                    .setStagingTargetPath(staging(host, volume))
                    .setVolumeCapability(capability)
                    .build());
  }

  private static void unstage(PodHost host, String volume) {
    var _ =
        host.node()
            .nodeUnstageVolume(
                NodeUnstageVolumeRequest.newBuilder()
                    .setVolumeId(volume)
                    .setStagingTargetPath(staging(host, volume))
                    .build());
  }

  private static Path publish(
      PodHost host, String volume, VolumeCapability capability, String pod, boolean readOnly) {
    Path target = host.path("pods/" + pod + "/volumes/kubernetes.io~csi/mount");
    var _ =
        host.node()
            .nodePublishVolume(
                NodePublishVolumeRequest.newBuilder()
                    .setVolumeId(volume)
                    .setStagingTargetPath(staging(host, volume))
                    .setTargetPath(target.toString())
                    .setVolumeCapability(capability)
                    .setReadonly(readOnly)
                    .putVolumeContext("csi.storage.k8s.io/pod.uid", pod)
                    .build());
    return target;
  }

  private static void remove(PodHost host, String volume, Path target) {
    var _ =
        host.node()
            .nodeUnpublishVolume(
                NodeUnpublishVolumeRequest.newBuilder()
                    .setVolumeId(volume)
                    .setTargetPath(target.toString())
                    .build());
    unstage(host, volume);
  }

  private static long totalBytes(PodHost host, String volume, Path path) {
    return host.node()
        .nodeGetVolumeStats(
            NodeGetVolumeStatsRequest.newBuilder()
                .setVolumeId(volume)
                .setVolumePath(path.toString())
                .build())
        .getUsage(0)
        .getTotal();
  }

  private static void write(Path mount, String text) throws IOException {
    Files.writeString(mount.resolve("file"), text, CREATE, WRITE, SYNC);
  }

  private static void assertRefused(ThrowingCallable call, Code code, String text) {
    assertThatThrownBy(call)
        .hasMessageContaining(text)
        .isInstanceOfSatisfying(
            StatusRuntimeException.class,
            e -> assertThat(e.getStatus().getCode()).as(e.getMessage()).isEqualTo(code));
  }

  private static void setReady(String host, boolean isReady) {
    var _ =
        api.nodes()
            .withName(host)
            .editStatus(node ->
                new NodeBuilder(node)
                    .withNewStatus()
                    .addNewCondition()
                    .withType("Ready")
                    .withStatus(isReady ? "True" : "Unknown")
                    .endCondition()
                    .endStatus()
                    .build());
  }

  private static long renewals() throws IOException {
    return cluster.host(1).node().execute(new NodeRequest.PodHolders()).values().stream()
        .mapToLong(PodHolder::renewals)
        .sum();
  }

  private static List<String> taints(String host) {
    return api.nodes().withName(host).get().getSpec().getTaints().stream()
        .map(Taint::getKey)
        .toList();
  }

  private static void bind(String claim, String volume) {
    String yaml =
        """
        metadata: {name: %1$s-%2$s}
        spec:
          capacity: {storage: 64Mi}
          accessModes: [ReadWriteOnce]
          claimRef: {namespace: %1$s, name: %2$s}
          csi: {driver: csi.mirrorctl.io, volumeHandle: "%3$s"}
        """
            .formatted(namespace, claim, volume);
    PersistentVolume created =
        api.resource(api.getKubernetesSerialization().unmarshal(yaml, PersistentVolume.class))
            .create();
    RESOURCES.register(() -> api.resource(created).delete());
    created.getStatus().setPhase("Bound");
    var _ = api.resource(created).updateStatus();
  }

  private static Pod pod(String name, String claim, String controller, String evict) {
    String yaml =
        """
        metadata:
          name: %s
          namespace: %s
          annotations: {csi.mirrorctl.io/evict: "%s"}
          ownerReferences: [{apiVersion: apps/v1, kind: %s, name: owner, uid: "1", controller: true}]
        spec:
          nodeName: h1
          containers: [{name: main, image: none}]
          volumes: [{name: data, persistentVolumeClaim: {claimName: %s}}]
        """
            .formatted(name, namespace, evict, controller, claim);
    return api.resource(api.getKubernetesSerialization().unmarshal(yaml, Pod.class)).create();
  }
}
