package io.mirrorctl.kubernetes.reconcile;

import static io.mirrorctl.kubernetes.reconcile.ClaimPlanner.SELECTED_NODE;

import io.fabric8.kubernetes.api.model.ConfigMap;
import io.fabric8.kubernetes.api.model.NodeSelectorRequirement;
import io.fabric8.kubernetes.api.model.NodeSelectorTerm;
import io.fabric8.kubernetes.api.model.NodeSelectorTermBuilder;
import io.fabric8.kubernetes.api.model.ObjectReference;
import io.fabric8.kubernetes.api.model.PersistentVolume;
import io.fabric8.kubernetes.api.model.PersistentVolumeClaim;
import io.fabric8.kubernetes.api.model.PersistentVolumeSpec;
import io.fabric8.kubernetes.api.model.VolumeNodeAffinityBuilder;
import io.fabric8.kubernetes.client.KubernetesClient;
import io.grpc.Status;
import io.grpc.StatusRuntimeException;
import io.mirrorctl.kubernetes.csi.VolumeId;
import io.mirrorctl.kubernetes.proto.DeleteVolumeRequest;
import io.mirrorctl.kubernetes.proto.Topology;
import io.mirrorctl.kubernetes.proto.Volume;
import java.util.List;
import java.util.Map;
import java.util.Optional;

/**
 * Creates a volume and a PersistentVolume for each claim that requests one.
 *
 * <p>At every moment, a volume is referenced by a {@link ProvisioningIntent} or by its
 * PersistentVolume. An intent is finished even if its claim has been deleted. Kubernetes then
 * releases the PersistentVolume, and its reclaim policy applies as usual.
 */
final class Provisioner {
  private static final String FAILED = "ProvisioningFailed";

  private final Term term;
  private final KubernetesClient client;
  private final ClaimPlanner planner;

  private Provisioner(Term term) {
    this.term = term;
    client = term.client;
    planner = new ClaimPlanner(client);
  }

  static void start(Term term) {
    var provisioner = new Provisioner(term);
    // A restore copies all data, so restores must not occupy the threads of other claims.
    WorkQueue<ObjectReference> empty = term.queue(FAILED, provisioner::reconcile);
    WorkQueue<ObjectReference> restores = term.queue(FAILED, provisioner::reconcile);
    term.watchClaims(claim -> {
      if (ClaimPlanner.needsVolume(claim)) {
        boolean restore = claim.getSpec().getDataSourceRef() != null;
        (restore ? restores : empty).add(ApiObjects.reference(claim));
      }
    });
    term.watch(
        ProvisioningIntent.all(term.client),
        stored -> {
          try {
            ProvisioningIntent intent = ProvisioningIntent.parse(term.client, stored);
            boolean restore = intent.request().hasVolumeContentSource();
            (restore ? restores : empty).add(intent.volume().getSpec().getClaimRef());
          } catch (StatusRuntimeException e) {
            term.events.warning(stored, FAILED, Failures.describe(e));
          }
        });
  }

  private void reconcile(ObjectReference claim) {
    String name = ClaimPlanner.volumeName(claim);
    try {
      ConfigMap stored = ProvisioningIntent.named(client, name).get();
      if (stored == null && !exists(name)) {
        stored =
            pending(claim).flatMap(planner::plan).map(intent -> intent.store(client)).orElse(null);
      }
      if (stored != null) {
        finish(claim, stored);
      }
    } catch (StatusRuntimeException e) {
      if (e.getStatus().getCode() == Status.Code.RESOURCE_EXHAUSTED) {
        reschedule(claim);
      }
      throw e;
    }
  }

  private void finish(ObjectReference claim, ConfigMap stored) {
    String name = stored.getMetadata().getName();
    if (!exists(name)) {
      ProvisioningIntent intent = ProvisioningIntent.parse(client, stored);
      Volume created;
      try {
        created = createVolume(claim, intent);
      } catch (StatusRuntimeException e) {
        // The name is derived from the claim, so a volume that already exists is the claim's own.
        if (Failures.createdNothing(e) && e.getStatus().getCode() != Status.Code.ALREADY_EXISTS) {
          ApiObjects.delete(client, stored);
        }
        throw e;
      }
      publish(claim, complete(intent.volume(), created));
    }
    ApiObjects.delete(client, stored);
  }

  private Volume createVolume(ObjectReference claim, ProvisioningIntent intent) {
    if (!intent.request().hasVolumeContentSource()) {
      return term.controller().createVolume(intent.request()).getVolume();
    }
    term.events.normal(claim, "Provisioning", "copying the snapshot to a new volume");
    return term.controllerWithoutDeadline().createVolume(intent.request()).getVolume();
  }

  /** Creates the PersistentVolume, unless another leader has overtaken this one. */
  private void publish(ObjectReference claim, PersistentVolume volume) {
    String name = volume.getMetadata().getName();
    String id = volume.getSpec().getCsi().getVolumeHandle();
    PersistentVolume existing = client.persistentVolumes().withName(name).get();
    if (existing != null) {
      if (PersistentVolumeDeleter.isOurs(existing)
          && VolumeId.parse(existing.getSpec().getCsi().getVolumeHandle())
              .filter(other -> !other.equals(VolumeId.require(id)))
              .isPresent()) {
        // The claim's volume has been deleted, and this leader's late call created another.
        term.controller().deleteVolume(DeleteVolumeRequest.newBuilder().setVolumeId(id).build());
      }
      return;
    }
    boolean overtaken =
        ProvisioningIntent.named(client, name).get() == null && pending(claim).isEmpty();
    if (overtaken) {
      // The volume is either new and empty, or one that an administrator has retained.
      volume.getSpec().setPersistentVolumeReclaimPolicy("Retain");
    }
    PersistentVolume published = client.resource(volume).create();
    if (overtaken) {
      term.events.warning(
          published,
          "VolumeRetained",
          "the claim was deleted while two drivers were creating the volume %s; if you do not need the volume, set the reclaim policy to Delete"
              .formatted(id));
    } else {
      term.events.normal(claim, "ProvisioningSucceeded", "created the volume " + id);
    }
  }

  /** Makes the scheduler choose a node again. */
  private void reschedule(ObjectReference claim) {
    pending(claim)
        .filter(current -> !ApiObjects.annotation(current, SELECTED_NODE).isEmpty())
        .ifPresent(current -> ApiObjects.annotate(client, current, SELECTED_NODE, null));
  }

  private boolean exists(String volumeName) {
    return client.persistentVolumes().withName(volumeName).get() != null;
  }

  private Optional<PersistentVolumeClaim> pending(ObjectReference claim) {
    return ApiObjects.claim(client, claim).filter(ClaimPlanner::needsVolume);
  }

  private static PersistentVolume complete(PersistentVolume volume, Volume created) {
    PersistentVolumeSpec spec = volume.getSpec();
    spec.setCapacity(Map.of(ApiObjects.STORAGE, ApiObjects.quantity(created.getCapacityBytes())));
    spec.getCsi().setVolumeHandle(created.getVolumeId());
    spec.getCsi().setVolumeAttributes(created.getVolumeContextMap());
    if (created.getAccessibleTopologyCount() > 0) {
      spec.setNodeAffinity(
          new VolumeNodeAffinityBuilder()
              .withNewRequired()
              .withNodeSelectorTerms(
                  created.getAccessibleTopologyList().stream().map(Provisioner::selector).toList())
              .endRequired()
              .build());
    }
    return volume;
  }

  private static NodeSelectorTerm selector(Topology topology) {
    var selector = new NodeSelectorTermBuilder();
    topology
        .getSegmentsMap()
        .forEach((key, value) ->
            selector.addToMatchExpressions(new NodeSelectorRequirement(key, "In", List.of(value))));
    return selector.build();
  }
}
