package io.mirrorctl.kubernetes.reconcile;

import static io.mirrorctl.kubernetes.csi.CsiCalls.refusal;
import static io.mirrorctl.kubernetes.reconcile.ApiObjects.annotation;

import com.google.common.base.Strings;
import io.fabric8.kubernetes.api.model.ObjectReference;
import io.fabric8.kubernetes.api.model.PersistentVolume;
import io.fabric8.kubernetes.api.model.PersistentVolumeBuilder;
import io.fabric8.kubernetes.api.model.PersistentVolumeClaim;
import io.fabric8.kubernetes.api.model.PersistentVolumeClaimSpec;
import io.fabric8.kubernetes.api.model.TypedObjectReference;
import io.fabric8.kubernetes.api.model.storage.CSINode;
import io.fabric8.kubernetes.api.model.storage.StorageClass;
import io.fabric8.kubernetes.client.KubernetesClient;
import io.grpc.Status;
import io.mirrorctl.kubernetes.csi.Driver;
import io.mirrorctl.kubernetes.proto.CreateVolumeRequest;
import io.mirrorctl.kubernetes.proto.Empty;
import io.mirrorctl.kubernetes.proto.VolumeCapability;
import io.mirrorctl.kubernetes.proto.VolumeCapability.AccessMode.Mode;
import java.util.HashMap;
import java.util.Map;
import java.util.Optional;

/** Translates a claim and the objects to which it refers into a {@link ProvisioningIntent}. */
final class ClaimPlanner {
  /** The annotation in which the scheduler names the node of the claim's first pod. */
  static final String SELECTED_NODE = "volume.kubernetes.io/selected-node";

  /** The annotation by which Kubernetes requests a volume from a driver. */
  static final String PROVISIONER = "volume.kubernetes.io/storage-provisioner";

  static final String WAIT_FOR_CONSUMER = "WaitForFirstConsumer";

  private static final String LEGACY_CLASS = "volume.beta.kubernetes.io/storage-class";
  private static final String FILE_SYSTEM = "csi.storage.k8s.io/fstype";

  private final KubernetesClient client;

  ClaimPlanner(KubernetesClient client) {
    this.client = client;
  }

  /** Returns the name of the PersistentVolume that is provisioned for a claim. */
  static String volumeName(ObjectReference claim) {
    return "pvc-" + claim.getUid();
  }

  /** Returns whether a claim waits for this driver. Volume populators serve other data sources. */
  static boolean needsVolume(PersistentVolumeClaim claim) {
    TypedObjectReference source = claim.getSpec().getDataSourceRef();
    return annotation(claim, PROVISIONER).equals(Driver.NAME)
        && Strings.isNullOrEmpty(claim.getSpec().getVolumeName())
        && !claim.isMarkedForDeletion()
        && (source == null || isSnapshot(source) || isClaim(source));
  }

  /** Returns the parameters of a class that are meant for the Controller service. */
  static Map<String, String> parameters(StorageClass storageClass) {
    var parameters = new HashMap<>(storageClass.getParameters());
    parameters.remove(FILE_SYSTEM);
    return parameters;
  }

  /**
   * Plans the volume of a claim that {@linkplain #needsVolume needs one}.
   *
   * @return empty if the claim's class belongs to another driver, or no node has been selected yet
   * @throws io.grpc.StatusRuntimeException if the claim cannot be served; {@code
   *     RESOURCE_EXHAUSTED} if another node might serve it
   */
  Optional<ProvisioningIntent> plan(PersistentVolumeClaim claim) {
    StorageClass storageClass = storageClass(claim);
    String node = annotation(claim, SELECTED_NODE);
    if (!storageClass.getProvisioner().equals(Driver.NAME)
        || (node.isEmpty() && storageClass.getVolumeBindingMode().equals(WAIT_FOR_CONSUMER))) {
      return Optional.empty();
    }
    PersistentVolumeClaimSpec spec = claim.getSpec();
    refuseUnsupportedFields(spec);
    PersistentVolume volume = volume(claim, storageClass);
    var request =
        CreateVolumeRequest.newBuilder()
            .setName(volume.getMetadata().getName())
            .putAllParameters(parameters(storageClass))
            .putParameters(Driver.CLAIM_NAME, claim.getMetadata().getName())
            .putParameters(Driver.CLAIM_NAMESPACE, claim.getMetadata().getNamespace());
    request
        .getCapacityRangeBuilder()
        .setRequiredBytes(ApiObjects.storage(spec.getResources().getRequests()))
        .setLimitBytes(ApiObjects.storage(spec.getResources().getLimits()));
    spec.getAccessModes().forEach(mode -> request.addVolumeCapabilities(capability(volume, mode)));
    if (!node.isEmpty()) {
      request.putParameters(Driver.PREFERRED_HOST, host(node));
    }
    if (spec.getDataSourceRef() != null) {
      request
          .getVolumeContentSourceBuilder()
          .getSnapshotBuilder()
          .setSnapshotId(RestoreSource.snapshotId(client, claim));
    }
    return Optional.of(new ProvisioningIntent(request.build(), volume));
  }

  private static boolean isSnapshot(TypedObjectReference source) {
    return SnapshotApi.GROUP.equals(source.getApiGroup())
        && source.getKind().equals(SnapshotApi.SNAPSHOT.getKind());
  }

  private static boolean isClaim(TypedObjectReference source) {
    return Strings.isNullOrEmpty(source.getApiGroup());
  }

  private StorageClass storageClass(PersistentVolumeClaim claim) {
    String legacy = annotation(claim, LEGACY_CLASS);
    String name =
        legacy.isEmpty() ? Strings.nullToEmpty(claim.getSpec().getStorageClassName()) : legacy;
    StorageClass found =
        ApiObjects.isName(name)
            ? client.storage().v1().storageClasses().withName(name).get()
            : null;
    if (found == null) {
      throw refusal(
          Status.NOT_FOUND,
          "the StorageClass \"%s\" does not exist; create it, or recreate the claim with another class",
          name);
    }
    return found;
  }

  private static void refuseUnsupportedFields(PersistentVolumeClaimSpec spec) {
    if (spec.getSelector() != null) {
      throw refusal(
          Status.INVALID_ARGUMENT,
          "the claim has a selector, which only an existing PersistentVolume can match; recreate the claim without it");
    }
    if (!Strings.isNullOrEmpty(spec.getVolumeAttributesClassName())) {
      throw refusal(
          Status.INVALID_ARGUMENT,
          "a VolumeAttributesClass is not supported; recreate the claim without volumeAttributesClassName");
    }
    if (spec.getDataSourceRef() != null && isClaim(spec.getDataSourceRef())) {
      throw refusal(
          Status.INVALID_ARGUMENT,
          "a claim cannot be cloned directly; create a VolumeSnapshot of %s, and use that as the data source",
          spec.getDataSourceRef().getName());
    }
  }

  private String host(String node) {
    CSINode drivers =
        ApiObjects.isName(node) ? client.storage().v1().csiNodes().withName(node).get() : null;
    Optional<String> host = Optional.ofNullable(drivers).flatMap(ApiObjects::hostOf);
    if (host.isPresent()) {
      return host.get();
    }
    throw refusal(
        Status.RESOURCE_EXHAUSTED,
        "the selected node %s does not run the driver; run mirrorctl setup --kubernetes on it, or keep the pod on other nodes",
        node);
  }

  private static PersistentVolume volume(PersistentVolumeClaim claim, StorageClass storageClass) {
    ObjectReference reference = ApiObjects.reference(claim);
    PersistentVolumeClaimSpec spec = claim.getSpec();
    PersistentVolume volume =
        new PersistentVolumeBuilder()
            .withNewMetadata()
            .withName(volumeName(reference))
            .addToAnnotations(PersistentVolumeDeleter.PROVISIONED_BY, Driver.NAME)
            .addToFinalizers(PersistentVolumeDeleter.FINALIZER)
            .endMetadata()
            .withNewSpec()
            .withClaimRef(reference)
            .withStorageClassName(storageClass.getMetadata().getName())
            .withPersistentVolumeReclaimPolicy(storageClass.getReclaimPolicy())
            .withAccessModes(spec.getAccessModes())
            .withVolumeMode(spec.getVolumeMode())
            .withNewCsi()
            .withDriver(Driver.NAME)
            .endCsi()
            .endSpec()
            .build();
    if (!spec.getVolumeMode().equals("Block")) {
      volume.getSpec().setMountOptions(storageClass.getMountOptions());
      volume.getSpec().getCsi().setFsType(storageClass.getParameters().get(FILE_SYSTEM));
    }
    return volume;
  }

  private static VolumeCapability capability(PersistentVolume volume, String accessMode) {
    var capability = VolumeCapability.newBuilder();
    capability
        .getAccessModeBuilder()
        .setMode(
            switch (accessMode) {
              case "ReadWriteOnce" -> Mode.SINGLE_NODE_MULTI_WRITER;
              case "ReadWriteOncePod" -> Mode.SINGLE_NODE_SINGLE_WRITER;
              case "ReadOnlyMany" -> Mode.MULTI_NODE_READER_ONLY;
              case "ReadWriteMany" -> Mode.MULTI_NODE_MULTI_WRITER;
              default -> Mode.UNKNOWN;
            });
    if (volume.getSpec().getVolumeMode().equals("Block")) {
      capability.setBlock(Empty.getDefaultInstance());
    } else {
      capability
          .getMountBuilder()
          .setFsType(Strings.nullToEmpty(volume.getSpec().getCsi().getFsType()))
          .addAllMountFlags(volume.getSpec().getMountOptions());
    }
    return capability.build();
  }
}
