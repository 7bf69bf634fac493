package io.mirrorctl.kubernetes.reconcile;

import static io.mirrorctl.kubernetes.csi.CsiCalls.refusal;
import static io.mirrorctl.kubernetes.reconcile.SnapshotApi.field;

import com.google.common.base.Strings;
import io.fabric8.kubernetes.api.model.GenericKubernetesResource;
import io.fabric8.kubernetes.api.model.PersistentVolumeClaim;
import io.fabric8.kubernetes.api.model.TypedObjectReference;
import io.fabric8.kubernetes.client.KubernetesClient;
import io.grpc.Status;
import io.mirrorctl.kubernetes.csi.Driver;

/** Finds the snapshot from which a claim is restored, and checks that the claim may read it. */
final class RestoreSource {
  static final String ALLOW_MODE_CHANGE = "snapshot.storage.kubernetes.io/allow-volume-mode-change";

  /** The finalizer by which the snapshot controller keeps a snapshot for a pending claim. */
  private static final String SOURCE_PROTECTION =
      "snapshot.storage.kubernetes.io/volumesnapshot-as-source-protection";

  private RestoreSource() {}

  /**
   * Returns the CSI ID of the VolumeSnapshot that is the claim's data source.
   *
   * @throws io.grpc.StatusRuntimeException if the claim cannot use it, or cannot use it yet
   */
  static String snapshotId(KubernetesClient client, PersistentVolumeClaim claim) {
    GenericKubernetesResource snapshot = snapshot(client, claim);
    String name = snapshot.getMetadata().getName();
    String contentName = field(snapshot, "status", "boundVolumeSnapshotContentName");
    if (!SnapshotApi.isReady(snapshot) || contentName.isEmpty()) {
      throw refusal(
          Status.UNAVAILABLE,
          "the VolumeSnapshot %s is not ready yet; if this persists, run kubectl describe volumesnapshot %s",
          name,
          name);
    }
    GenericKubernetesResource content =
        client.genericKubernetesResources(SnapshotApi.CONTENT).withName(contentName).get();
    // Any user can make a VolumeSnapshot name a content, but not a content name the VolumeSnapshot.
    if (content == null || !isBoundTo(content, snapshot)) {
      throw refusal(
          Status.PERMISSION_DENIED,
          "the VolumeSnapshotContent %s is missing, or is not bound to the VolumeSnapshot %s; restore another snapshot",
          contentName,
          name);
    }
    String id = field(content, "status", "snapshotHandle");
    if (!field(content, "spec", "driver").equals(Driver.NAME) || id.isEmpty()) {
      throw refusal(
          Status.INVALID_ARGUMENT,
          "the VolumeSnapshot %s is not a snapshot of %s; use a StorageClass of the driver that created it",
          name,
          Driver.NAME);
    }
    String mode = field(content, "spec", "sourceVolumeMode");
    if (!mode.isEmpty()
        && !mode.equals(claim.getSpec().getVolumeMode())
        && !Boolean.parseBoolean(ApiObjects.annotation(content, ALLOW_MODE_CHANGE))) {
      throw refusal(
          Status.INVALID_ARGUMENT,
          "the VolumeSnapshot %s has the volume mode %s; use that mode, or annotate the VolumeSnapshotContent %s with %s=true",
          name,
          mode,
          contentName,
          ALLOW_MODE_CHANGE);
    }
    return id;
  }

  private static GenericKubernetesResource snapshot(
      KubernetesClient client, PersistentVolumeClaim claim) {
    TypedObjectReference source = claim.getSpec().getDataSourceRef();
    String namespace = claim.getMetadata().getNamespace();
    if (!Strings.isNullOrEmpty(source.getNamespace()) && !source.getNamespace().equals(namespace)) {
      throw refusal(
          Status.INVALID_ARGUMENT,
          "a VolumeSnapshot of another namespace cannot be restored; create the claim in the namespace %s",
          source.getNamespace());
    }
    GenericKubernetesResource snapshot =
        ApiObjects.isName(source.getName())
            ? client
                .genericKubernetesResources(SnapshotApi.SNAPSHOT)
                .inNamespace(namespace)
                .withName(source.getName())
                .get()
            : null;
    if (snapshot == null
        || (snapshot.isMarkedForDeletion() && !snapshot.hasFinalizer(SOURCE_PROTECTION))) {
      throw refusal(
          Status.NOT_FOUND,
          "the VolumeSnapshot %s does not exist in the namespace %s, or is being deleted; create it, or recreate the claim with another data source",
          source.getName(),
          namespace);
    }
    return snapshot;
  }

  private static boolean isBoundTo(
      GenericKubernetesResource content, GenericKubernetesResource snapshot) {
    var metadata = snapshot.getMetadata();
    return field(content, "spec", "volumeSnapshotRef", "uid").equals(metadata.getUid())
        && field(content, "spec", "volumeSnapshotRef", "namespace").equals(metadata.getNamespace())
        && field(content, "spec", "volumeSnapshotRef", "name").equals(metadata.getName());
  }
}
