package io.mirrorctl.kubernetes.reconcile;

import static io.mirrorctl.kubernetes.reconcile.ApiObjects.STORAGE;
import static io.mirrorctl.kubernetes.reconcile.ApiObjects.storage;

import io.fabric8.kubernetes.api.model.ObjectReference;
import io.fabric8.kubernetes.api.model.PersistentVolume;
import io.fabric8.kubernetes.api.model.PersistentVolumeClaim;
import io.fabric8.kubernetes.api.model.PersistentVolumeClaimStatus;
import io.fabric8.kubernetes.client.KubernetesClient;
import io.mirrorctl.kubernetes.proto.CapacityRange;
import io.mirrorctl.kubernetes.proto.ControllerExpandVolumeRequest;
import io.mirrorctl.kubernetes.proto.ControllerExpandVolumeResponse;
import java.time.temporal.ChronoUnit;
import tools.jackson.databind.node.ArrayNode;
import tools.jackson.databind.node.ObjectNode;

/**
 * Grows the volume of each claim that requests more than its capacity, and then leaves the claim to
 * the kubelet, which grows the file system.
 *
 * <p>A failure changes neither the claim nor its PersistentVolume, so the user can lower a request
 * that is too large.
 */
final class VolumeExpander {
  private static final String PENDING_CONDITION = "FileSystemResizePending";

  private final Term term;
  private final KubernetesClient client;

  private VolumeExpander(Term term) {
    this.term = term;
    client = term.client;
  }

  static void start(Term term) {
    WorkQueue<ObjectReference> queue =
        term.queue("VolumeResizeFailed", new VolumeExpander(term)::reconcile);
    term.watchClaims(claim -> {
      if (needsExpansion(claim)) {
        queue.add(ApiObjects.reference(claim));
      }
    });
  }

  private static long requested(PersistentVolumeClaim claim) {
    return storage(claim.getSpec().getResources().getRequests());
  }

  private static boolean needsExpansion(PersistentVolumeClaim claim) {
    PersistentVolumeClaimStatus status = claim.getStatus();
    boolean leftToKubelet =
        status.getAllocatedResourceStatuses().getOrDefault(STORAGE, "").startsWith("NodeResize")
            && storage(status.getAllocatedResources()) >= requested(claim);
    return "Bound".equals(status.getPhase())
        && requested(claim) > storage(status.getCapacity())
        && !leftToKubelet;
  }

  private void reconcile(ObjectReference reference) {
    ApiObjects.claim(client, reference)
        .filter(VolumeExpander::needsExpansion)
        .ifPresent(this::expand);
  }

  private void expand(PersistentVolumeClaim claim) {
    PersistentVolume volume =
        client.persistentVolumes().withName(claim.getSpec().getVolumeName()).get();
    if (volume == null
        || !PersistentVolumeDeleter.isOurs(volume)
        || volume.getSpec().getClaimRef() == null
        || !claim.getMetadata().getUid().equals(volume.getSpec().getClaimRef().getUid())) {
      return;
    }
    ControllerExpandVolumeResponse response =
        term.controller()
            .controllerExpandVolume(
                ControllerExpandVolumeRequest.newBuilder()
                    .setVolumeId(volume.getSpec().getCsi().getVolumeHandle())
                    .setCapacityRange(CapacityRange.newBuilder().setRequiredBytes(requested(claim)))
                    .build());
    String size = ApiObjects.quantity(response.getCapacityBytes()).toString();
    ApiObjects.patch(client, volume, root -> root.withObject("/spec/capacity").put(STORAGE, size));
    ApiObjects.patchStatus(
        client,
        claim,
        status -> {
          status.putObject("allocatedResources").put(STORAGE, size);
          if (response.getNodeExpansionRequired()) {
            leaveToKubelet(claim, status);
          } else {
            status.putObject("capacity").put(STORAGE, size);
          }
        });
    term.events.normal(claim, "VolumeExpanded", "expanded the volume to " + size);
  }

  private void leaveToKubelet(PersistentVolumeClaim claim, ObjectNode status) {
    status.putObject("allocatedResourceStatuses").put(STORAGE, "NodeResizePending");
    ArrayNode conditions = status.putArray("conditions");
    claim.getStatus().getConditions().stream()
        .filter(condition -> !condition.getType().equals(PENDING_CONDITION))
        .forEach(conditions::addPOJO);
    conditions
        .addObject()
        .put("type", PENDING_CONDITION)
        .put("status", "True")
        .put("message", "The expansion finishes when a pod uses the volume.")
        .put(
            "lastTransitionTime",
            term.driver.env().wallClock().instant().truncatedTo(ChronoUnit.SECONDS).toString());
  }
}
