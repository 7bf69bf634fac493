package io.mirrorctl.kubernetes.reconcile;

import static io.mirrorctl.kubernetes.reconcile.ClaimPlanner.SELECTED_NODE;
import static org.assertj.core.api.Assertions.assertThat;
import static org.assertj.core.api.Assertions.assertThatThrownBy;
import static org.awaitility.Awaitility.await;

import com.google.common.base.Strings;
import com.google.common.base.Ticker;
import io.fabric8.kubernetes.api.model.NodeSelectorRequirement;
import io.fabric8.kubernetes.api.model.NodeSelectorTerm;
import io.fabric8.kubernetes.api.model.PersistentVolume;
import io.fabric8.kubernetes.api.model.PersistentVolumeClaim;
import io.fabric8.kubernetes.api.model.PersistentVolumeClaimCondition;
import io.fabric8.kubernetes.api.model.PersistentVolumeClaimStatus;
import io.fabric8.kubernetes.api.model.PersistentVolumeSpec;
import io.fabric8.kubernetes.api.model.Quantity;
import io.fabric8.kubernetes.api.model.storage.CSINode;
import io.fabric8.kubernetes.api.model.storage.CSIStorageCapacity;
import io.fabric8.kubernetes.api.model.storage.StorageClass;
import io.fabric8.kubernetes.client.Config;
import io.mirrorctl.core.FreePorts;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.kubernetes.TestApiServer;
import io.mirrorctl.kubernetes.TestCluster;
import io.mirrorctl.kubernetes.csi.Driver;
import io.mirrorctl.kubernetes.proto.CreateVolumeRequest;
import io.mirrorctl.kubernetes.proto.VolumeCapability.AccessMode.Mode;
import java.io.IOException;
import java.net.URI;
import java.nio.file.Path;
import java.time.Duration;
import java.util.Collections;
import java.util.List;
import java.util.Map;
import java.util.Objects;
import java.util.concurrent.atomic.AtomicLong;
import java.util.concurrent.atomic.AtomicReference;
import org.junit.jupiter.api.AfterAll;
import org.junit.jupiter.api.BeforeAll;
import org.junit.jupiter.api.Tag;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.io.TempDir;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.ValueSource;

/** Tests everything but snapshots against a real API server and a real cluster. */
@Tag("slow")
class ReconcilersTest extends ReconcilerFixture {
  private static TestCluster cluster;

  @BeforeAll
  static void startCluster(@TempDir Path directory) throws Exception {
    var _ = TestApiServer.get();
    cluster = TestCluster.start(directory, 2);
  }

  @AfterAll
  static void stopCluster() throws IOException {
    if (cluster != null) {
      cluster.close();
    }
  }

  @Override
  TestCluster cluster() {
    return cluster;
  }

  @Test
  void provisionsAndDeletesAVolumeAsItsClassAndClaimSpecify() throws IOException {
    storageClass(c ->
        c.withVolumeBindingMode("WaitForFirstConsumer")
            .addToParameters("csi.storage.k8s.io/fstype", "ext4")
            .withMountOptions("noatime"));
    PersistentVolumeClaim unscheduled = claim("u");
    PersistentVolumeClaim claim = claim("a", selecting(nodeOfHost("h2")));
    InterruptibleDriver driver = start(1, "CreateVolume");

    driver.awaitPause();
    CreateVolumeRequest request = ProvisioningIntent.parse(admin, intents().getFirst()).request();
    assertThat(request.getParametersMap())
        .isEqualTo(
            Map.of(
                "members",
                "1",
                Driver.PREFERRED_HOST,
                "h2",
                Driver.CLAIM_NAME,
                claim.getMetadata().getName(),
                Driver.CLAIM_NAMESPACE,
                namespace));
    assertThat(request.getVolumeCapabilities(0).getAccessMode().getMode())
        .isEqualTo(Mode.SINGLE_NODE_MULTI_WRITER);
    driver.resume();

    PersistentVolumeSpec spec = bind(claim).getSpec();
    assertThat(volumes()).hasSize(1);
    assertThat(spec.getCsi().getVolumeHandle()).startsWith(volumes().getFirst() + "/");
    assertThat(spec.getCsi().getFsType()).isEqualTo("ext4");
    assertThat(spec.getMountOptions()).containsExactly("noatime");
    assertThat(spec.getCapacity().get("storage")).hasToString("16Mi");
    assertThat(spec.getClaimRef().getUid()).isEqualTo(claim.getMetadata().getUid());
    assertThat(spec.getNodeAffinity().getRequired().getNodeSelectorTerms())
        .flatMap(NodeSelectorTerm::getMatchExpressions)
        .containsExactly(
            new NodeSelectorRequirement(Driver.TOPOLOGY_KEY, "In", List.of(TestCluster.NAME)));

    release(claim);
    awaitNothingLeft();
    assertThat(events(unscheduled)).isEmpty();
    // The tests of interruptions cover these steps.
    assertThat(driver.steps())
        .containsExactly(
            "POST configmaps",
            "CreateVolume",
            "POST persistentvolumes",
            "DELETE configmaps",
            "DELETE configmaps",
            "DeleteVolume",
            "PATCH persistentvolumes",
            "DELETE persistentvolumes");
  }

  @Test
  void provisionsASharedRawDeviceAndIgnoresForeignClaims() throws IOException {
    storageClass(c -> c.withMountOptions("noatime"));
    claim("o", "{metadata: {annotations: {%s: other.io}}}".formatted(ClaimPlanner.PROVISIONER));
    claim("p", "{spec: {dataSourceRef: {apiGroup: example.com, kind: Populator, name: p}}}");
    PersistentVolumeClaim claim =
        claim("a", "{spec: {volumeMode: Block, accessModes: [ReadWriteMany]}}");

    PersistentVolumeSpec spec = provision(claim).getSpec();

    assertThat(spec.getVolumeMode()).isEqualTo("Block");
    assertThat(spec.getAccessModes()).contains("ReadWriteMany");
    assertThat(spec.getMountOptions()).isEmpty();
    assertThat(volumes()).hasSize(1);
  }

  @Test
  void reportsBadClaimsWithTheirRemedies() throws IOException {
    storageClass();
    Map<PersistentVolumeClaim, String> remedies =
        Map.of(
            claim("a", "{spec: {accessModes: [ReadWriteMany]}}"), "use ReadWriteOnce",
            claim("b", "{spec: {resources: {requests: {storage: 100E}}}}"), "request at most",
            claim("c", "{spec: {selector: {matchLabels: {a: b}}}}"), "has a selector",
            claim("d", "{spec: {storageClassName: missing}}"), "\"missing\" does not exist",
            claim("e", "{spec: {dataSource: {kind: PersistentVolumeClaim, name: x}}}"),
                "create a VolumeSnapshot of x",
            claim("f", "{spec: {volumeAttributesClassName: fast}}"), "is not supported");

    start();

    remedies.forEach((claim, remedy) -> assertThat(awaitWarning(claim)).contains(remedy));
    remedies.keySet().forEach(claim -> admin.resource(claim).delete());
    awaitNothingLeft();
  }

  @Test
  void retriesAFailureButReportsItOnce() {
    StorageClass wrong = storageClass(c -> c.addToParameters("color", "red"));
    PersistentVolumeClaim claim = claim("a");
    InterruptibleDriver driver = start();

    await().until(() -> Collections.frequency(driver.steps(), "CreateVolume") >= 3);
    assertThat(awaitWarning(claim)).contains("\"color\" is unknown");
    assertThat(events(claim)).hasSize(1);

    admin.resource(wrong).delete();
    storageClass();
    awaitVolume(claim);
  }

  @Test
  void reschedulesIfTheNodeHasNoDriverOrTheClusterHasNoRoom() throws IOException {
    storageClass(
        c -> c.withVolumeBindingMode("WaitForFirstConsumer").addToParameters("members", "3"));
    PersistentVolumeClaim unprepared = claim("a", selecting("unprepared"));
    PersistentVolumeClaim tooMany = claim("b", selecting(nodeOfHost("h1")));

    start();

    assertThat(awaitWarning(unprepared)).contains("run mirrorctl setup --kubernetes");
    awaitWarning(tooMany);
    assertThat(current(unprepared).getMetadata().getAnnotations()).doesNotContainKey(SELECTED_NODE);
    assertThat(current(tooMany).getMetadata().getAnnotations()).doesNotContainKey(SELECTED_NODE);
    awaitNothingLeft();
  }

  @ParameterizedTest
  @ValueSource(strings = {"CreateVolume", "POST persistentvolumes", "DELETE configmaps"})
  void finishesAnInterruptedProvisioning(String step) throws IOException {
    storageClass();
    PersistentVolumeClaim claim = claim("a");
    killBefore(step);

    String id = provision(claim).getSpec().getCsi().getVolumeHandle();

    assertThat(volumes()).singleElement().matches(id::startsWith);
  }

  @ParameterizedTest
  @ValueSource(strings = {"CreateVolume", "POST persistentvolumes", "DELETE configmaps"})
  void leaksNothingIfTheClaimAndItsClassAreDeletedDuringAnInterruption(String step)
      throws IOException {
    StorageClass storageClass = storageClass();
    PersistentVolumeClaim claim = claim("a");
    killBefore(step);
    admin.resource(claim).delete();
    admin.resource(storageClass).delete();

    start();

    awaitVolume(claim);
    release(claim);
    awaitNothingLeft();
  }

  @Test
  void keepsTheVolumeOfALaterClaimWithTheSameName() throws IOException {
    storageClass();
    PersistentVolumeClaim first = claim("a");
    killBefore("POST persistentvolumes");
    admin.resource(first).delete();
    PersistentVolumeClaim second = claim("a");

    start();

    String id = bind(second).getSpec().getCsi().getVolumeHandle();
    patchStatus(awaitVolume(first), "{phase: Released}");
    await().until(() -> volumeOf(first).get() == null);
    assertThat(volumes()).singleElement().matches(id::startsWith);
  }

  @ParameterizedTest
  @ValueSource(strings = {"POST configmaps", "CreateVolume", "POST persistentvolumes"})
  void aFormerLeaderDoesNotDisturbTheVolumeThatItsSuccessorCreated(String step) throws IOException {
    storageClass();
    PersistentVolumeClaim claim = claim("a");
    InterruptibleDriver former = overtakenAt(step);
    String id = bind(claim).getSpec().getCsi().getVolumeHandle();

    former.resume();
    former.awaitIdle();

    await().until(() -> intents().isEmpty());
    assertThat(volumes()).singleElement().matches(id::startsWith);
    assertThat(volumeOf(claim).get().getSpec().getCsi().getVolumeHandle()).isEqualTo(id);
  }

  @Test
  void aFormerLeaderDeletesAVolumeThatItCreatedTooLate() throws IOException {
    storageClass();
    PersistentVolumeClaim claim = claim("a");
    InterruptibleDriver former = start(1, "CreateVolume");
    former.awaitPause();
    former.resign();
    InterruptibleDriver successor = start(2, "PATCH persistentvolumes");
    bind(claim);
    release(claim);
    successor.awaitPause();

    former.resume();
    former.awaitIdle();
    successor.resume();

    assertThat(former.steps()).containsSequence("CreateVolume", "DeleteVolume");
    awaitNothingLeft();
  }

  @Test
  void aFormerLeaderNeverDeletesARetainedVolume() throws IOException {
    storageClass();
    PersistentVolumeClaim claim = claim("a");
    InterruptibleDriver former = overtakenAt("CreateVolume");
    PersistentVolume volume = patch(bind(claim), "{spec: {persistentVolumeReclaimPolicy: Retain}}");
    release(claim);
    admin.resource(volume).delete();
    await().until(() -> volumeOf(claim).get() == null);

    former.resume();

    PersistentVolume again = awaitVolume(claim);
    assertThat(again.getSpec().getPersistentVolumeReclaimPolicy()).isEqualTo("Retain");
    assertThat(awaitWarning(again)).contains("set the reclaim policy to Delete");
    assertThat(volumes()).hasSize(1);
  }

  @ParameterizedTest
  @ValueSource(strings = {"DeleteVolume", "PATCH persistentvolumes", "DELETE persistentvolumes"})
  void finishesAnInterruptedDeletion(String step) throws IOException {
    storageClass();
    PersistentVolumeClaim claim = claim("a");
    provision(claim);
    release(claim);
    killBefore(step);

    start();

    awaitNothingLeft();
  }

  @Test
  void deletesTheVolumeOfAPersistentVolumeThatWasDeletedBeforeItsClaim() throws IOException {
    storageClass();
    PersistentVolumeClaim claim = claim("a");
    admin.resource(provision(claim)).delete();
    release(claim);

    start();

    awaitNothingLeft();
  }

  @Test
  void keepsAReleasedVolumeThatIsRetainedStaticOrClaimed() throws IOException {
    storageClass();
    PersistentVolumeClaim retained = claim("r");
    PersistentVolumeClaim imported = claim("s");
    PersistentVolumeClaim claimed = claim("c");
    try (var _ = start()) {
      List.of(retained, imported, claimed).forEach(this::bind);
    }
    patch(volumeOf(retained).get(), "{spec: {persistentVolumeReclaimPolicy: Retain}}");
    patch(volumeOf(imported).get(), "{metadata: {annotations: null}}");
    release(retained);
    release(imported);
    PersistentVolume stale = patchStatus(volumeOf(claimed).get(), "{phase: Released}");

    InterruptibleDriver driver = start();

    assertThat(awaitWarning(stale)).contains("the volume is kept");
    await().until(() -> volumeOf(retained).get().getFinalizers().isEmpty());
    assertThat(driver.steps()).doesNotContain("DeleteVolume");
    assertThat(volumes()).hasSize(3);

    patch(volumeOf(retained).get(), "{spec: {persistentVolumeReclaimPolicy: Delete}}");
    await().until(() -> volumeOf(retained).get() == null);
    assertThat(volumes()).hasSize(2);
  }

  @Test
  void keepsThePersistentVolumeOfAnotherCluster() {
    PersistentVolume foreign =
        create(
            parse(
                """
                metadata: {name: %s, annotations: {pv.kubernetes.io/provisioned-by: csi.mirrorctl.io}}
                spec:
                  capacity: {storage: 1Gi}
                  accessModes: [ReadWriteOnce]
                  persistentVolumeReclaimPolicy: Delete
                  claimRef: {namespace: default, name: gone, uid: gone}
                  csi: {driver: csi.mirrorctl.io, volumeHandle: v/0123456789abcdef0123456789abcdef}
                  nodeAffinity:
                    required:
                      nodeSelectorTerms:
                        - matchExpressions: [{key: csi.mirrorctl.io/cluster, operator: In, values: [far]}]
                """
                    .formatted(namespace),
                PersistentVolume.class));
    patchStatus(foreign, "{phase: Released}");

    start();

    assertThat(awaitWarning(foreign)).contains("belongs to the mirrorctl cluster far");
    assertThat(current(foreign)).isNotNull();
  }

  @ParameterizedTest
  @ValueSource(strings = {"PATCH persistentvolumes", "PATCH persistentvolumeclaims/status"})
  void finishesAnInterruptedExpansion(String step) {
    storageClass();
    PersistentVolumeClaim claim = claim("a");
    provision(claim);
    request(claim, "32Mi");
    killBefore(step);

    start();

    awaitExpansion(claim, "32Mi");
  }

  @Test
  void expandsAfterARequestWasLoweredAndAgainBeforeTheKubeletHasFinished() {
    storageClass();
    PersistentVolumeClaim claim = claim("a");
    InterruptibleDriver driver = start();
    bind(claim);
    patchStatus(claim, "{conditions: [{type: Other, status: 'True'}]}");

    request(claim, "33Ti");
    assertThat(awaitWarning(claim)).contains("request at most 32 TiB");
    request(claim, "32Mi");
    awaitExpansion(claim, "32Mi");
    request(claim, "48Mi");
    awaitExpansion(claim, "48Mi");

    assertThat(current(claim).getStatus().getConditions())
        .extracting(PersistentVolumeClaimCondition::getType)
        .containsExactly("Other", "FileSystemResizePending");
    assertThat(Collections.frequency(driver.steps(), "PATCH persistentvolumes")).isEqualTo(2);
  }

  @Test
  void publishesTheCapacityOfTheShippedClassAndAdmitsTheClaimsOfAWrongOne() {
    StorageClass wrong =
        storageClass(
            c -> c.withVolumeBindingMode("WaitForFirstConsumer").addToParameters("members", "x"));
    var capacities = admin.storage().v1().csiStorageCapacities().inNamespace(Reconcilers.NAMESPACE);
    capacities.delete();

    start();

    CSIStorageCapacity shipped =
        await().until(capacities.withName("mirrorctl")::get, Objects::nonNull);
    assertThat(shipped.getStorageClassName()).isEqualTo("mirrorctl");
    assertThat(shipped.getNodeTopology().getMatchLabels())
        .isEqualTo(Map.of(Driver.TOPOLOGY_KEY, TestCluster.NAME));
    assertThat(shipped.getMaximumVolumeSize())
        .isBetween(new Quantity("16Mi"), shipped.getCapacity());
    CSIStorageCapacity unlimited =
        await().until(capacities.withName(namespace)::get, Objects::nonNull);
    assertThat(unlimited.getCapacity()).hasToString("4Ei");
    assertThat(unlimited.hasOwnerReferenceFor(wrong)).isTrue();
    assertThat(awaitWarning(wrong)).contains("members is \"x\"");
  }

  @Test
  void survivesAnApiServerThatIsDownAtTheStartAndLater() throws IOException {
    storageClass();
    int port = FreePorts.next();
    int serverPort = URI.create(server.url()).getPort();
    Config config = server.config(server.token());
    config.setMasterUrl("https://127.0.0.1:" + port + "/");
    InterruptibleDriver driver = start(config, 1, null);

    for (String name : List.of("a", "b")) {
      PersistentVolumeClaim claim = claim(name);
      driver.awaitFailedElection();
      assertThat(volumeOf(claim).get()).isNull();
      try (var _ = new PortForwarder(port, serverPort)) {
        awaitVolume(claim);
      }
    }
  }

  @Test
  void survivesARejectedToken() {
    storageClass();
    var token = new AtomicReference<>(server.token());
    Config config = server.config(server.token());
    config.setOauthTokenProvider(token::get);
    InterruptibleDriver driver = start(config, 1, null);
    awaitVolume(claim("a"));

    token.set("revoked");
    driver.awaitFailedElection();
    PersistentVolumeClaim claim = claim("b");
    assertThat(volumeOf(claim).get()).isNull();
    token.set(server.token());

    awaitVolume(claim);
  }

  @Test
  void aLeaderWhoseNodeHasStoppedLetsAnotherHostProvision() throws Exception {
    storageClass();
    var lease = admin.leases().inNamespace(Reconcilers.NAMESPACE).withName(LeaderElection.LEASE);
    start(2, null);
    awaitVolume(claim("a"));

    cluster.host(2).stopNode();
    try {
      await().until(() -> Strings.isNullOrEmpty(lease.get().getSpec().getHolderIdentity()));
      start();
      awaitVolume(claim("b"));
      assertThat(lease.get().getSpec().getHolderIdentity()).isEqualTo("h1");
    } finally {
      cluster.host(2).startNode();
    }
  }

  @Test
  void aLeaderResignsWhileItsNodeHasNoZooKeeper(@TempDir Path directory) throws Exception {
    var lease = admin.leases().inNamespace(Reconcilers.NAMESPACE).withName(LeaderElection.LEASE);
    try (var own = TestCluster.start(directory, 1);
        var _ = new InterruptibleDriver(server.config(server.token()), own.host(1), null)) {
      await().until(lease::get, Objects::nonNull);
      own.zookeeper().close();
      await().until(() -> Strings.isNullOrEmpty(lease.get().getSpec().getHolderIdentity()));
    }
  }

  @Test
  void aLeaseMovesOnlyIfItIsReleasedOrNotRenewed() {
    var nanos = new AtomicLong();
    LeaderElection first = new LeaderElection(server.serviceAccount(), driverAt(nanos, "h1"));
    LeaderElection second = new LeaderElection(server.serviceAccount(), driverAt(nanos, "h2"));
    long almost = LeaderElection.DURATION.minusSeconds(1).toNanos();

    for (int renewal = 0; renewal < 3; renewal++) {
      assertThat(first.tryToLead()).isTrue();
      assertThat(second.tryToLead()).isFalse();
      nanos.addAndGet(almost);
    }
    assertThat(second.tryToLead()).isFalse();
    nanos.addAndGet(almost);
    assertThat(second.tryToLead()).isTrue();

    first.resign();
    assertThat(first.tryToLead()).isFalse();
    second.resign();
    assertThat(first.tryToLead()).isTrue();

    first.resign();
    var foreign = new Driver("other", "h1", cluster.driver().node(), Env.system());
    assertThatThrownBy(new LeaderElection(server.serviceAccount(), foreign)::tryToLead)
        .hasMessageContaining("already uses the mirrorctl cluster " + TestCluster.NAME);
  }

  @Test
  void limitsChangingMessagesForTenMinutes() {
    var nanos = new AtomicLong();
    Driver driver = driverAt(nanos, "h1");
    var recorder = new EventRecorder(server.serviceAccount(), driver);
    StorageClass object = storageClass();

    for (int i = 0; i < 20; i++) {
      recorder.warning(object, "Failed", "attempt " + i);
    }
    assertThat(events(object)).hasSize(5);

    nanos.addAndGet(Duration.ofMinutes(10).toNanos());
    recorder.warning(object, "Failed", "attempt 0");
    assertThat(events(object)).hasSize(6);
  }

  /** Returns a driver with a manual ticker, whose background tasks run on the calling thread. */
  private static Driver driverAt(AtomicLong nanos, String host) {
    var ticker =
        new Ticker() {
          @Override
          public long read() {
            return nanos.get();
          }
        };
    Env system = Env.system();
    var env = new Env(ticker, system.wallClock(), system.random(), Runnable::run, system.timer());
    return new Driver(TestCluster.NAME, host, cluster.driver().node(), env);
  }

  /** Returns a former leader that is paused before a step, and starts its successor. */
  private InterruptibleDriver overtakenAt(String step) {
    InterruptibleDriver former = start(1, step);
    former.awaitPause();
    former.resign();
    start(2, null);
    return former;
  }

  private String nodeOfHost(String host) {
    String node = namespace + ".example.com";
    create(
        parse(
            "{metadata: {name: %s}, spec: {drivers: [{name: other.io, nodeID: x}, {name: %s, nodeID: %s}]}}"
                .formatted(node, Driver.NAME, host),
            CSINode.class));
    return node;
  }

  private static String selecting(String node) {
    return "{metadata: {annotations: {%s: %s}}}".formatted(SELECTED_NODE, node);
  }

  private void request(PersistentVolumeClaim claim, String size) {
    patch(claim, "{spec: {resources: {requests: {storage: %s}}}}".formatted(size));
  }

  private void awaitExpansion(PersistentVolumeClaim claim, String size) {
    var expected = Map.of("storage", new Quantity(size));
    PersistentVolumeClaimStatus status =
        await()
            .until(
                () -> current(claim).getStatus(), s -> s.getAllocatedResources().equals(expected));
    assertThat(status.getAllocatedResourceStatuses()).containsEntry("storage", "NodeResizePending");
    assertThat(status.getCapacity().get("storage")).hasToString("16Mi");
    assertThat(volumeOf(claim).get().getSpec().getCapacity()).isEqualTo(expected);
  }
}
