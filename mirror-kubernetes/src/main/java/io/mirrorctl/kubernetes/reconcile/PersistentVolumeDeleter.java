package io.mirrorctl.kubernetes.reconcile;

import static io.mirrorctl.kubernetes.csi.CsiCalls.refusal;

import com.google.common.base.Strings;
import io.fabric8.kubernetes.api.model.ObjectReference;
import io.fabric8.kubernetes.api.model.PersistentVolume;
import io.fabric8.kubernetes.api.model.VolumeNodeAffinity;
import io.fabric8.kubernetes.client.KubernetesClient;
import io.grpc.Status;
import io.mirrorctl.kubernetes.csi.Driver;
import io.mirrorctl.kubernetes.proto.DeleteVolumeRequest;

/**
 * Deletes the volume of each released PersistentVolume that this driver provisioned, if its reclaim
 * policy is {@code Delete}. A finalizer keeps the PersistentVolume until then, so that deleting it
 * before its claim leaks no volume.
 */
final class PersistentVolumeDeleter {
  static final String PROVISIONED_BY = "pv.kubernetes.io/provisioned-by";

  /** The finalizer of the standard sidecar, which can therefore take over these objects. */
  static final String FINALIZER = "external-provisioner.volume.kubernetes.io/finalizer";

  private enum Step {
    NONE,
    ADD_FINALIZER,
    REMOVE_FINALIZER,
    DELETE
  }

  private final Term term;
  private final KubernetesClient client;

  private PersistentVolumeDeleter(Term term) {
    this.term = term;
    client = term.client;
  }

  static void start(Term term) {
    WorkQueue<ObjectReference> queue =
        term.queue("VolumeFailedDelete", new PersistentVolumeDeleter(term)::reconcile);
    term.watch(
        term.client.persistentVolumes(),
        volume -> {
          if (nextStep(volume) != Step.NONE) {
            queue.add(ApiObjects.reference(volume));
          }
        });
  }

  /** Returns whether a PersistentVolume belongs to this driver, even if it is static. */
  static boolean isOurs(PersistentVolume volume) {
    return volume.getSpec().getCsi() != null
        && volume.getSpec().getCsi().getDriver().equals(Driver.NAME);
  }

  private static Step nextStep(PersistentVolume volume) {
    if (!isOurs(volume) || !ApiObjects.annotation(volume, PROVISIONED_BY).equals(Driver.NAME)) {
      return Step.NONE;
    }
    ObjectReference claim = volume.getSpec().getClaimRef();
    boolean reclaimable =
        volume.getSpec().getPersistentVolumeReclaimPolicy().equals("Delete")
            && claim != null
            && !Strings.isNullOrEmpty(claim.getUid());
    boolean hasFinalizer = volume.hasFinalizer(FINALIZER);
    if (!reclaimable) {
      return hasFinalizer ? Step.REMOVE_FINALIZER : Step.NONE;
    }
    if (!hasFinalizer && volume.isMarkedForDeletion()) {
      return Step.NONE;
    }
    if ("Released".equals(volume.getStatus().getPhase())) {
      return Step.DELETE;
    }
    return hasFinalizer ? Step.NONE : Step.ADD_FINALIZER;
  }

  private void reconcile(ObjectReference reference) {
    PersistentVolume volume = client.persistentVolumes().withName(reference.getName()).get();
    if (volume == null) {
      return;
    }
    switch (nextStep(volume)) {
      case NONE -> {}
      case ADD_FINALIZER -> ApiObjects.setFinalizer(client, volume, FINALIZER, true);
      case REMOVE_FINALIZER -> {
        removeIntent(volume);
        ApiObjects.setFinalizer(client, volume, FINALIZER, false);
      }
      case DELETE -> delete(volume);
    }
  }

  private void delete(PersistentVolume volume) {
    requireUnclaimed(volume);
    requireOwnCluster(volume);
    removeIntent(volume);
    String id = volume.getSpec().getCsi().getVolumeHandle();
    term.controller().deleteVolume(DeleteVolumeRequest.newBuilder().setVolumeId(id).build());
    term.events.normal(volume, "VolumeDeleted", "deleted the volume " + id);
    PersistentVolume unprotected = ApiObjects.setFinalizer(client, volume, FINALIZER, false);
    if (!volume.isMarkedForDeletion()) {
      ApiObjects.delete(client, unprotected);
    }
  }

  /** An intent that outlived its PersistentVolume would create that again. */
  private void removeIntent(PersistentVolume volume) {
    ProvisioningIntent.named(client, volume.getMetadata().getName()).delete();
  }

  /** The phase lags behind if an administrator assigns a released volume to another claim. */
  private void requireUnclaimed(PersistentVolume volume) {
    ObjectReference reference = volume.getSpec().getClaimRef();
    boolean claimed =
        ApiObjects.claim(client, reference)
            .map(claim -> Strings.nullToEmpty(claim.getSpec().getVolumeName()))
            .filter(name -> name.isEmpty() || name.equals(volume.getMetadata().getName()))
            .isPresent();
    if (claimed) {
      throw refusal(
          Status.FAILED_PRECONDITION,
          "the volume is kept, because its claim %s/%s exists; to delete the volume, delete the claim",
          reference.getNamespace(),
          reference.getName());
    }
  }

  /** DeleteVolume would not find the volume of another cluster, and would report success. */
  private void requireOwnCluster(PersistentVolume volume) {
    VolumeNodeAffinity affinity = volume.getSpec().getNodeAffinity();
    if (affinity == null) {
      return;
    }
    var clusters =
        affinity.getRequired().getNodeSelectorTerms().stream()
            .flatMap(selector -> selector.getMatchExpressions().stream())
            .filter(requirement -> requirement.getKey().equals(Driver.TOPOLOGY_KEY))
            .flatMap(requirement -> requirement.getValues().stream())
            .toList();
    if (!clusters.isEmpty() && !clusters.contains(term.driver.cluster())) {
      throw refusal(
          Status.FAILED_PRECONDITION,
          "the volume belongs to the mirrorctl cluster %s, but the driver serves %s; delete the volume in its cluster, and set the reclaim policy to Retain",
          clusters.getFirst(),
          term.driver.cluster());
    }
  }
}
