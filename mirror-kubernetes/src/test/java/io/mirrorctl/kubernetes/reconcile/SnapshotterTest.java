package io.mirrorctl.kubernetes.reconcile;

import static io.mirrorctl.kubernetes.reconcile.SnapshotApi.field;
import static org.assertj.core.api.Assertions.assertThat;
import static org.awaitility.Awaitility.await;

import io.fabric8.kubernetes.api.model.GenericKubernetesResource;
import io.fabric8.kubernetes.api.model.PersistentVolumeClaim;
import io.fabric8.kubernetes.api.model.apiextensions.v1.CustomResourceDefinition;
import io.fabric8.kubernetes.client.dsl.base.ResourceDefinitionContext;
import io.mirrorctl.kubernetes.TestApiServer;
import io.mirrorctl.kubernetes.TestCluster;
import io.mirrorctl.kubernetes.proto.ListSnapshotsRequest;
import java.io.IOException;
import java.nio.file.Path;
import java.util.List;
import java.util.stream.IntStream;
import org.junit.jupiter.api.AfterAll;
import org.junit.jupiter.api.BeforeAll;
import org.junit.jupiter.api.BeforeEach;
import org.junit.jupiter.api.MethodOrderer;
import org.junit.jupiter.api.Order;
import org.junit.jupiter.api.Tag;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.TestMethodOrder;
import org.junit.jupiter.api.io.TempDir;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.ValueSource;

/** Tests snapshots and restores. The tests imitate the standard snapshot controller. */
@Tag("slow")
@TestMethodOrder(MethodOrderer.OrderAnnotation.class)
class SnapshotterTest extends ReconcilerFixture {
  private static final String PATCH = "PATCH volumesnapshotcontents";

  private static TestCluster cluster;
  private static boolean defined;

  private PersistentVolumeClaim original;
  private String volumeId;

  /** A VolumeSnapshot and its VolumeSnapshotContent. */
  private record Pair(GenericKubernetesResource snapshot, GenericKubernetesResource content) {}

  @BeforeAll
  static void startCluster(@TempDir Path directory) throws Exception {
    var _ = TestApiServer.get();
    cluster = TestCluster.startWithSnapshots(directory, 1);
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

  @BeforeEach
  void provisionOriginal() {
    storageClass();
    original = claim("o");
    volumeId = provision(original).getSpec().getCsi().getVolumeHandle();
  }

  @Test
  @Order(1)
  void noticesTheSnapshotApiAndThenCreatesRestoresAndDeletesASnapshot() throws IOException {
    InterruptibleDriver driver = start();
    PersistentVolumeClaim restored = restore("r", "s");
    assertThat(awaitWarning(restored)).contains("the VolumeSnapshot s does not exist");

    Pair pair = snapshot("s");
    GenericKubernetesResource content = awaitReady(pair);

    assertThat(snapshots()).containsExactly(field(content, "status", "snapshotHandle"));
    assertThat(field(content, "status", "restoreSize")).isEqualTo(Integer.toString(16 << 20));
    assertThat(field(content, "status", "creationTime")).hasSize(19);
    bind(restored);
    assertThat(volumes()).hasSize(2);

    delete(pair);
    awaitRemoval(pair);
    assertThat(snapshots()).isEmpty();
    assertThat(driver.steps())
        .filteredOn(step -> step.contains("napshot"))
        .containsExactly(
            PATCH, PATCH, "CreateSnapshot", PATCH + "/status", PATCH, "DeleteSnapshot", PATCH);
  }

  @ParameterizedTest
  @ValueSource(strings = {PATCH + "#2", "CreateSnapshot", PATCH + "/status", PATCH + "#3"})
  void leaksNoSnapshotThatIsDeletedDuringAnInterruptedCreation(String step) {
    Pair pair = snapshot("s");
    killBefore(step);
    delete(pair);

    start();

    awaitRemoval(pair);
    assertThat(snapshots()).isEmpty();
  }

  @Test
  void finishesAnInterruptedCreationAndAnInterruptedDeletion() {
    Pair pair = snapshot("s");
    killBefore(PATCH + "/status");
    try (var _ = start()) {
      awaitReady(pair);
    }
    assertThat(snapshots()).hasSize(1);

    delete(pair);
    killBefore(PATCH);
    start();

    awaitRemoval(pair);
    assertThat(snapshots()).isEmpty();
  }

  @Test
  void retainsASnapshotAndImportsItAgain() {
    Pair pair = snapshot("s");
    start();
    String id = field(awaitReady(pair), "status", "snapshotHandle");
    patch(pair.content(), "{spec: {deletionPolicy: Retain}}");
    delete(pair);
    awaitRemoval(pair);
    assertThat(snapshots()).containsExactly(id);

    Pair imported = pair("i", "source: {snapshotHandle: '%s'}".formatted(id));

    assertThat(field(awaitReady(imported), "status", "snapshotHandle")).isEqualTo(id);
  }

  @Test
  void reportsBadContentsInTheirStatusAndLetsThemBeDeleted() {
    Pair missingSnapshot = pair("a", "source: {snapshotHandle: nonsense}");
    Pair missingVolume = pair("b", "source: {volumeHandle: nonsense}");
    create(
        object(
            "VolumeSnapshotClass",
            "metadata: {name: %s}, parameters: {color: red}".formatted(namespace)));
    Pair withParameters =
        pair(
            "c",
            "volumeSnapshotClassName: %s, source: {volumeHandle: %s}"
                .formatted(namespace, volumeId));

    start();

    assertError(missingSnapshot, "the snapshot \"nonsense\" does not exist");
    assertError(missingVolume, "is not the ID of a volume");
    assertError(withParameters, "has the parameters [color]");
    delete(missingVolume);
    awaitRemoval(missingVolume);
    assertThat(snapshots()).isEmpty();
  }

  @Test
  void restoresOnlyASnapshotThatIsBoundInTheClaimsNamespaceAndHasItsMode() throws IOException {
    Pair pair = snapshot("s");
    start();
    awaitReady(pair);
    GenericKubernetesResource misbound =
        create(
            object(
                "VolumeSnapshot",
                "metadata: {namespace: %s, name: misbound}".formatted(namespace)));
    markReady(misbound, pair.content());
    Pair moved = snapshot("m");
    awaitReady(moved);
    patch(moved.content(), "{spec: {volumeSnapshotRef: {namespace: other}}}");

    assertThat(awaitWarning(restore("a", "misbound"))).contains("is not bound to");
    assertThat(awaitWarning(restore("b", "m"))).contains("is not bound to");
    PersistentVolumeClaim raw =
        claim("c", "{spec: {volumeMode: Block, %s}}".formatted(source("s")));
    assertThat(awaitWarning(raw)).contains("has the volume mode Filesystem");
    assertThat(volumes()).hasSize(1);

    patch(
        pair.content(),
        "{metadata: {annotations: {%s: 'true'}}}".formatted(RestoreSource.ALLOW_MODE_CHANGE));
    awaitVolume(raw);
  }

  @Test
  void leaksNoRestoredVolumeIfItsClaimAndSnapshotAreDeletedDuringAnInterruption()
      throws IOException {
    Pair pair = snapshot("s");
    try (var _ = start()) {
      awaitReady(pair);
    }
    PersistentVolumeClaim restored = restore("r", "s");
    killBefore("POST persistentvolumes");
    admin.resource(restored).delete();
    delete(pair);
    InterruptibleDriver driver = start(1, "CreateVolume");
    awaitRemoval(pair);

    driver.resume();

    awaitVolume(restored);
    release(restored);
    release(original);
    awaitNothingLeft();
  }

  @Test
  void slowRestoresAreLimitedAndDoNotDelayOtherClaims() {
    Pair pair = snapshot("s");
    InterruptibleDriver driver = start();
    awaitReady(pair);
    driver.pauseRestores();
    List<PersistentVolumeClaim> restores =
        IntStream.range(0, 5).mapToObj(i -> restore("r" + i, "s")).toList();
    await().until(() -> intents().size() >= 4);

    awaitVolume(claim("e"));

    assertThat(intents()).hasSize(4);
    driver.resume();
    restores.forEach(this::awaitVolume);
  }

  private void assertError(Pair pair, String text) {
    assertThat(awaitWarning(pair.content())).contains(text);
    assertThat(field(current(pair.content()), "status", "error", "message")).contains(text);
  }

  private List<String> snapshots() {
    return cluster
        .controller()
        .listSnapshots(ListSnapshotsRequest.newBuilder().setSourceVolumeId(volumeId).build())
        .getEntriesList()
        .stream()
        .map(entry -> entry.getSnapshot().getSnapshotId())
        .toList();
  }

  private PersistentVolumeClaim restore(String suffix, String snapshot) {
    return claim(suffix, "{spec: {%s}}".formatted(source(snapshot)));
  }

  private static String source(String snapshot) {
    return "dataSource: {apiGroup: %s, kind: VolumeSnapshot, name: %s}"
        .formatted(SnapshotApi.GROUP, snapshot);
  }

  private Pair snapshot(String name) {
    return pair(
        name, "sourceVolumeMode: Filesystem, source: {volumeHandle: %s}".formatted(volumeId));
  }

  private Pair pair(String name, String spec) {
    GenericKubernetesResource snapshot =
        create(
            object(
                "VolumeSnapshot",
                "metadata: {namespace: %s, name: %s}".formatted(namespace, name)));
    String uid = snapshot.getMetadata().getUid();
    return new Pair(
        snapshot,
        create(
            object(
                "VolumeSnapshotContent",
                "metadata: {name: snapcontent-%s}, spec: {driver: csi.mirrorctl.io, deletionPolicy: Delete, volumeSnapshotRef: {namespace: %s, name: %s, uid: '%s'}, %s}"
                    .formatted(uid, namespace, name, uid, spec))));
  }

  private GenericKubernetesResource awaitReady(Pair pair) {
    GenericKubernetesResource content =
        await()
            .until(
                () -> current(pair.content()),
                c ->
                    SnapshotApi.isReady(c)
                        && ApiObjects.annotation(c, Snapshotter.BEING_CREATED).isEmpty());
    markReady(pair.snapshot(), content);
    return content;
  }

  private void markReady(GenericKubernetesResource snapshot, GenericKubernetesResource content) {
    patchStatus(
        snapshot,
        "{readyToUse: true, boundVolumeSnapshotContentName: %s}"
            .formatted(content.getMetadata().getName()));
  }

  private void delete(Pair pair) {
    patch(
        pair.content(),
        "{metadata: {annotations: {%s: 'yes'}}}".formatted(Snapshotter.BEING_DELETED));
    admin.resource(pair.content()).delete();
    admin.resource(pair.snapshot()).delete();
  }

  private void awaitRemoval(Pair pair) {
    await().until(() -> current(pair.content()) == null);
  }

  /** Builds an object of the snapshot API, which the first call installs. */
  private GenericKubernetesResource object(String kind, String fields) {
    if (!defined) {
      List.of(SnapshotApi.SNAPSHOT, SnapshotApi.CLASS, SnapshotApi.CONTENT).forEach(this::define);
      defined = true;
    }
    return parse(
        "{apiVersion: %s/v1, kind: %s, %s}".formatted(SnapshotApi.GROUP, kind, fields),
        GenericKubernetesResource.class);
  }

  private void define(ResourceDefinitionContext type) {
    String yaml =
        """
        metadata:
          name: %1$s.snapshot.storage.k8s.io
          annotations: {api-approved.kubernetes.io: unapproved imitation for tests}
        spec:
          group: snapshot.storage.k8s.io
          names: {plural: %1$s, kind: %2$s}
          scope: %3$s
          versions:
            - name: v1
              served: true
              storage: true
              subresources: {status: {}}
              schema: {openAPIV3Schema: {type: object, x-kubernetes-preserve-unknown-fields: true}}
        """
            .formatted(
                type.getPlural(),
                type.getKind(),
                type.isNamespaceScoped() ? "Namespaced" : "Cluster");
    admin.resource(parse(yaml, CustomResourceDefinition.class)).create();
    await()
        .until(
            () -> admin.getApiResources(SnapshotApi.GROUP + "/v1"),
            api ->
                api != null
                    && api.getResources().stream()
                        .anyMatch(r -> r.getName().equals(type.getPlural())));
  }
}
