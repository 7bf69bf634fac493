package io.mirrorctl.kubernetes.reconcile;

import static org.assertj.core.api.Assertions.assertThat;
import static org.awaitility.Awaitility.await;

import io.fabric8.kubernetes.api.model.ConfigMap;
import io.fabric8.kubernetes.api.model.Event;
import io.fabric8.kubernetes.api.model.HasMetadata;
import io.fabric8.kubernetes.api.model.PersistentVolume;
import io.fabric8.kubernetes.api.model.PersistentVolumeClaim;
import io.fabric8.kubernetes.api.model.PersistentVolumeClaimBuilder;
import io.fabric8.kubernetes.api.model.Quantity;
import io.fabric8.kubernetes.api.model.storage.StorageClass;
import io.fabric8.kubernetes.api.model.storage.StorageClassBuilder;
import io.fabric8.kubernetes.client.Config;
import io.fabric8.kubernetes.client.KubernetesClient;
import io.fabric8.kubernetes.client.dsl.Resource;
import io.fabric8.kubernetes.client.dsl.base.PatchContext;
import io.fabric8.kubernetes.client.dsl.base.PatchType;
import io.fabric8.kubernetes.client.utils.KubernetesSerialization;
import io.mirrorctl.kubernetes.TestApiServer;
import io.mirrorctl.kubernetes.TestCluster;
import io.mirrorctl.kubernetes.csi.Driver;
import java.io.IOException;
import java.util.ArrayList;
import java.util.List;
import java.util.Objects;
import java.util.function.Consumer;
import org.jspecify.annotations.Nullable;
import org.junit.jupiter.api.AfterEach;
import org.junit.jupiter.api.BeforeEach;
import tools.jackson.databind.JsonNode;
import tools.jackson.databind.json.JsonMapper;

/**
 * The base of the reconcilers' tests. Each test has a namespace, and a StorageClass of the same
 * name. The methods imitate the users and the PersistentVolume controller.
 */
abstract class ReconcilerFixture {
  private final List<InterruptibleDriver> drivers = new ArrayList<>();
  private final List<HasMetadata> created = new ArrayList<>();
  TestApiServer server;
  KubernetesClient admin;
  String namespace;

  abstract TestCluster cluster();

  @BeforeEach
  void connect() {
    server = TestApiServer.get();
    admin = server.admin();
    namespace = server.newNamespace();
  }

  @AfterEach
  void removeObjects() {
    if (admin == null) {
      return;
    }
    drivers.forEach(InterruptibleDriver::close);
    created.addAll(persistentVolumes());
    created.addAll(intents());
    for (HasMetadata object : created) {
      admin.resource(object).delete();
      if (admin.resource(object).get() != null) {
        patch(object, "{metadata: {finalizers: null}}");
      }
    }
    admin.leases().inNamespace(Reconcilers.NAMESPACE).delete();
  }

  InterruptibleDriver start() {
    return start(1, null);
  }

  InterruptibleDriver start(int host, @Nullable String pauseAt) {
    return start(server.config(server.token()), host, pauseAt);
  }

  InterruptibleDriver start(Config config, int host, @Nullable String pauseAt) {
    drivers.add(new InterruptibleDriver(config, cluster().host(host), pauseAt));
    return drivers.getLast();
  }

  /** Runs a driver until it reaches a step, and kills it there. */
  void killBefore(String step) {
    InterruptibleDriver driver = start(1, step);
    driver.awaitPause();
    driver.close();
  }

  <T extends HasMetadata> T create(T object) {
    T result = admin.resource(object).create();
    created.add(result);
    return result;
  }

  <T extends HasMetadata> T current(T object) {
    return admin.resource(object).get();
  }

  /** Sends a merge patch that is written in YAML. */
  <T extends HasMetadata> T patch(T object, String yaml) {
    return admin.resource(object).patch(PatchContext.of(PatchType.JSON_MERGE), json(yaml));
  }

  <T extends HasMetadata> T patchStatus(T object, String yaml) {
    return admin
        .resource(object)
        .subresource("status")
        .patch(PatchContext.of(PatchType.JSON_MERGE), json("{status: %s}".formatted(yaml)));
  }

  <T> T parse(String yaml, Class<T> type) {
    return admin.getKubernetesSerialization().unmarshal("---\n" + yaml, type);
  }

  private String json(String yaml) {
    return admin.getKubernetesSerialization().asJson(parse(yaml, Object.class));
  }

  StorageClass storageClass() {
    return storageClass(_ -> {});
  }

  StorageClass storageClass(Consumer<StorageClassBuilder> change) {
    var builder =
        new StorageClassBuilder()
            .withNewMetadata()
            .withName(namespace)
            .endMetadata()
            .withProvisioner(Driver.NAME)
            .withAllowVolumeExpansion()
            .addToParameters("members", "1");
    change.accept(builder);
    return create(builder.build());
  }

  PersistentVolumeClaim claim(String suffix) {
    return claim(suffix, "{}");
  }

  /** Creates a claim of 16 MiB, which a merge patch in YAML changes. */
  PersistentVolumeClaim claim(String suffix, String yaml) {
    PersistentVolumeClaim claim =
        new PersistentVolumeClaimBuilder()
            .withNewMetadata()
            .withNamespace(namespace)
            .withName(namespace + "-" + suffix)
            .addToAnnotations(ClaimPlanner.PROVISIONER, Driver.NAME)
            .endMetadata()
            .withNewSpec()
            .withStorageClassName(namespace)
            .withAccessModes("ReadWriteOnce")
            .withNewResources()
            .addToRequests("storage", new Quantity("16Mi"))
            .endResources()
            .endSpec()
            .build();
    KubernetesSerialization serialization = admin.getKubernetesSerialization();
    JsonMapper mapper = JsonMapper.shared();
    JsonNode tree = mapper.readTree(serialization.asJson(claim));
    JsonNode merged = mapper.readerForUpdating(tree).readValue(json(yaml));
    return create(serialization.unmarshal(merged.toString(), PersistentVolumeClaim.class));
  }

  Resource<PersistentVolume> volumeOf(PersistentVolumeClaim claim) {
    return admin.persistentVolumes().withName("pvc-" + claim.getMetadata().getUid());
  }

  /** Waits until the provisioning of a claim has finished. */
  PersistentVolume awaitVolume(PersistentVolumeClaim claim) {
    PersistentVolume volume = await().until(volumeOf(claim)::get, Objects::nonNull);
    await()
        .until(() -> ProvisioningIntent.named(admin, volume.getMetadata().getName()).get() == null);
    return volume;
  }

  PersistentVolume bind(PersistentVolumeClaim claim) {
    PersistentVolume volume = awaitVolume(claim);
    patch(claim, "{spec: {volumeName: %s}}".formatted(volume.getMetadata().getName()));
    patchStatus(
        claim,
        "{phase: Bound, capacity: {storage: %s}}"
            .formatted(volume.getSpec().getCapacity().get("storage")));
    return patchStatus(volume, "{phase: Bound}");
  }

  /** Provisions and binds a claim with a driver that then stops. */
  PersistentVolume provision(PersistentVolumeClaim claim) {
    try (var _ = start()) {
      return bind(claim);
    }
  }

  void release(PersistentVolumeClaim claim) {
    admin.resource(claim).delete();
    patchStatus(volumeOf(claim).require(), "{phase: Released}");
  }

  void awaitNothingLeft() throws IOException {
    await().until(() -> persistentVolumes().isEmpty() && intents().isEmpty());
    assertThat(volumes()).isEmpty();
  }

  /** Returns the names of the test's volumes in the mirrorctl cluster. */
  List<String> volumes() throws IOException {
    return cluster().volumes().stream().filter(name -> name.startsWith(namespace + "-")).toList();
  }

  List<PersistentVolume> persistentVolumes() {
    return admin.persistentVolumes().list().getItems().stream()
        .filter(volume -> namespace.equals(volume.getSpec().getStorageClassName()))
        .toList();
  }

  List<ConfigMap> intents() {
    return admin.configMaps().inNamespace(Reconcilers.NAMESPACE).list().getItems();
  }

  List<Event> events(HasMetadata object) {
    return admin
        .v1()
        .events()
        .inAnyNamespace()
        .withField("involvedObject.uid", object.getMetadata().getUid())
        .list()
        .getItems();
  }

  /** Waits for an object's first warning, and returns its message. */
  String awaitWarning(HasMetadata object) {
    return await()
        .until(
            () -> events(object).stream().filter(e -> e.getType().equals("Warning")).toList(),
            warnings -> !warnings.isEmpty())
        .getFirst()
        .getMessage();
  }
}
