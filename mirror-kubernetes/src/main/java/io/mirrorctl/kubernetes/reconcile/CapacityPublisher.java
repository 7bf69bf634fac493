package io.mirrorctl.kubernetes.reconcile;

import io.fabric8.kubernetes.api.model.ObjectReference;
import io.fabric8.kubernetes.api.model.storage.CSIStorageCapacity;
import io.fabric8.kubernetes.api.model.storage.CSIStorageCapacityBuilder;
import io.fabric8.kubernetes.api.model.storage.StorageClass;
import io.fabric8.kubernetes.client.informers.SharedIndexInformer;
import io.grpc.Status;
import io.grpc.StatusRuntimeException;
import io.mirrorctl.kubernetes.csi.Driver;
import io.mirrorctl.kubernetes.proto.GetCapacityRequest;
import io.mirrorctl.kubernetes.proto.GetCapacityResponse;
import java.time.Duration;
import java.util.function.Consumer;

/**
 * Publishes the free space of each of this driver's StorageClasses, so that the scheduler keeps a
 * pod pending while its claim does not fit. The CSIStorageCapacity has the name of the class, which
 * owns it, so Kubernetes deletes them together. If the free space is unknown, the last value stays.
 */
final class CapacityPublisher {
  private static final Duration INTERVAL = Duration.ofSeconds(10);
  private static final String FAILED = "CapacityUnknown";

  /** A capacity that satisfies every claim. */
  private static final long UNLIMITED = 1L << 62;

  private final Term term;

  private CapacityPublisher(Term term) {
    this.term = term;
  }

  static void start(Term term) {
    WorkQueue<ObjectReference> queue = term.queue(FAILED, new CapacityPublisher(term)::reconcile);
    Consumer<StorageClass> refresh =
        storageClass -> {
          if (needsCapacity(storageClass)) {
            queue.add(ApiObjects.reference(storageClass));
          }
        };
    SharedIndexInformer<StorageClass> classes =
        term.watch(term.client.storage().v1().storageClasses(), refresh);
    term.repeat(
        "publish the free space", INTERVAL, () -> classes.getStore().list().forEach(refresh));
  }

  /** The scheduler ignores the capacity of classes that bind immediately. */
  private static boolean needsCapacity(StorageClass storageClass) {
    return storageClass.getProvisioner().equals(Driver.NAME)
        && storageClass.getVolumeBindingMode().equals(ClaimPlanner.WAIT_FOR_CONSUMER);
  }

  private void reconcile(ObjectReference reference) {
    String name = reference.getName();
    StorageClass storageClass = term.client.storage().v1().storageClasses().withName(name).get();
    if (storageClass == null || !needsCapacity(storageClass)) {
      return;
    }
    GetCapacityResponse free = measure(storageClass);
    CSIStorageCapacity capacity =
        new CSIStorageCapacityBuilder()
            .withNewMetadata()
            .withNamespace(Reconcilers.NAMESPACE)
            .withName(name)
            .endMetadata()
            .withStorageClassName(name)
            .withNewNodeTopology()
            .withMatchLabels(term.driver.topology().getSegmentsMap())
            .endNodeTopology()
            .withCapacity(ApiObjects.quantity(free.getAvailableCapacity()))
            .build();
    if (free.hasMaximumVolumeSize()) {
      capacity.setMaximumVolumeSize(ApiObjects.quantity(free.getMaximumVolumeSize().getValue()));
    }
    capacity.addOwnerReference(storageClass);
    term.client.resource(capacity).fieldManager(Driver.NAME).forceConflicts().serverSideApply();
  }

  private GetCapacityResponse measure(StorageClass storageClass) {
    try {
      return term.controller()
          .getCapacity(
              GetCapacityRequest.newBuilder()
                  .putAllParameters(ClaimPlanner.parameters(storageClass))
                  .setAccessibleTopology(term.driver.topology())
                  .build());
    } catch (StatusRuntimeException e) {
      if (e.getStatus().getCode() != Status.Code.INVALID_ARGUMENT) {
        throw e;
      }
      // Without a capacity, the scheduler would report a lack of space, and select no node. This
      // way, provisioning begins, and reports the wrong parameter in the claim's events.
      term.events.warning(storageClass, FAILED, Failures.describe(e));
      return GetCapacityResponse.newBuilder().setAvailableCapacity(UNLIMITED).build();
    }
  }
}
