package io.mirrorctl.kubernetes.reconcile;

import static io.mirrorctl.kubernetes.csi.CsiCalls.refusal;
import static io.mirrorctl.kubernetes.reconcile.ApiObjects.annotation;
import static io.mirrorctl.kubernetes.reconcile.SnapshotApi.field;
import static java.util.concurrent.TimeUnit.SECONDS;

import io.fabric8.kubernetes.api.model.APIResourceList;
import io.fabric8.kubernetes.api.model.GenericKubernetesResource;
import io.fabric8.kubernetes.api.model.ObjectReference;
import io.fabric8.kubernetes.client.KubernetesClient;
import io.fabric8.kubernetes.client.dsl.Resource;
import io.fabric8.kubernetes.client.informers.SharedIndexInformer;
import io.grpc.Status;
import io.grpc.StatusRuntimeException;
import io.mirrorctl.kubernetes.csi.Driver;
import io.mirrorctl.kubernetes.proto.CreateSnapshotRequest;
import io.mirrorctl.kubernetes.proto.DeleteSnapshotRequest;
import io.mirrorctl.kubernetes.proto.ListSnapshotsRequest;
import io.mirrorctl.kubernetes.proto.ListSnapshotsResponse;
import io.mirrorctl.kubernetes.proto.Snapshot;
import java.time.Duration;
import java.time.temporal.ChronoUnit;
import java.util.Map;
import org.jspecify.annotations.Nullable;

/**
 * Creates and deletes the snapshots of this driver's VolumeSnapshotContents. The standard snapshot
 * controller creates those objects, and binds them to the users' VolumeSnapshots.
 *
 * <p>While a snapshot may exist whose ID is not yet in the content's status, the content has the
 * finalizer and the annotation {@link #BEING_CREATED}. Its creation is then finished before its
 * deletion begins.
 */
final class Snapshotter {
  static final String FINALIZER =
      "snapshot.storage.kubernetes.io/volumesnapshotcontent-bound-protection";
  static final String BEING_CREATED = "snapshot.storage.kubernetes.io/volumesnapshot-being-created";

  /** The snapshot controller sets this annotation when no VolumeSnapshot needs the content. */
  static final String BEING_DELETED = "snapshot.storage.kubernetes.io/volumesnapshot-being-deleted";

  private static final Duration DISCOVERY_INTERVAL = Duration.ofSeconds(5);

  private enum Step {
    NONE,
    CREATE,
    IMPORT,
    DELETE
  }

  private final Term term;
  private final KubernetesClient client;
  private @Nullable SharedIndexInformer<GenericKubernetesResource> informer;

  private Snapshotter(Term term) {
    this.term = term;
    client = term.client;
  }

  static void start(Term term) {
    var snapshotter = new Snapshotter(term);
    WorkQueue<ObjectReference> queue = term.queue("SnapshotFailed", snapshotter::reconcile);
    term.repeat(
        "check for the snapshot API", DISCOVERY_INTERVAL, () -> snapshotter.discover(queue));
  }

  /** Watches the contents while their custom resource definition exists. */
  private synchronized void discover(WorkQueue<ObjectReference> queue) {
    APIResourceList api = client.getApiResources(SnapshotApi.GROUP + "/" + SnapshotApi.VERSION);
    boolean installed =
        api != null
            && api.getResources().stream()
                .anyMatch(resource -> resource.getName().equals(SnapshotApi.CONTENT.getPlural()));
    if (installed && informer == null) {
      informer =
          term.watch(
              client.genericKubernetesResources(SnapshotApi.CONTENT),
              content -> {
                if (nextStep(content) != Step.NONE) {
                  queue.add(ApiObjects.reference(content));
                }
              });
    } else if (!installed && informer != null) {
      informer.stop();
      informer = null;
    }
  }

  private static Step nextStep(GenericKubernetesResource content) {
    if (!field(content, "spec", "driver").equals(Driver.NAME)) {
      return Step.NONE;
    }
    boolean imported = field(content, "spec", "source", "volumeHandle").isEmpty();
    if (!imported && !annotation(content, BEING_CREATED).isEmpty()) {
      return Step.CREATE;
    }
    if (content.isMarkedForDeletion()) {
      boolean unbound = field(content, "spec", "volumeSnapshotRef", "uid").isEmpty();
      return content.hasFinalizer(FINALIZER)
              && (unbound || !annotation(content, BEING_DELETED).isEmpty())
          ? Step.DELETE
          : Step.NONE;
    }
    if (SnapshotApi.isReady(content)) {
      return Step.NONE;
    }
    return imported ? Step.IMPORT : Step.CREATE;
  }

  private void reconcile(ObjectReference reference) {
    GenericKubernetesResource content = named(reference.getName()).get();
    if (content == null) {
      return;
    }
    try {
      switch (nextStep(content)) {
        case NONE -> {}
        case CREATE -> create(content);
        case IMPORT -> recordSnapshot(content, find(content));
        case DELETE -> delete(content);
      }
    } catch (StatusRuntimeException e) {
      recordError(reference, Failures.describe(e));
      throw e;
    }
  }

  private void create(GenericKubernetesResource unmarked) {
    GenericKubernetesResource content = unmarked;
    if (annotation(content, BEING_CREATED).isEmpty()) {
      check(content);
      content = ApiObjects.setFinalizer(client, content, FINALIZER, true);
      content = ApiObjects.annotate(client, content, BEING_CREATED, "yes");
    }
    if (!SnapshotApi.isReady(content)) {
      var request =
          CreateSnapshotRequest.newBuilder()
              .setName("snapshot-" + field(content, "spec", "volumeSnapshotRef", "uid"))
              .setSourceVolumeId(field(content, "spec", "source", "volumeHandle"))
              .build();
      Snapshot created;
      try {
        created = term.controller().createSnapshot(request).getSnapshot();
      } catch (StatusRuntimeException e) {
        if (Failures.createdNothing(e)) {
          ApiObjects.annotate(client, content, BEING_CREATED, null);
        }
        throw e;
      }
      // This is logged even if another leader has removed the content in the meantime.
      term.events.normal(
          content, "SnapshotCreated", "created the snapshot " + created.getSnapshotId());
      content = recordSnapshot(content, created);
    }
    ApiObjects.annotate(client, content, BEING_CREATED, null);
  }

  private void check(GenericKubernetesResource content) {
    if (field(content, "spec", "volumeSnapshotRef", "uid").isEmpty()) {
      throw refusal(
          Status.INVALID_ARGUMENT,
          "the content is not bound to a VolumeSnapshot; delete it, and create a VolumeSnapshot instead");
    }
    String className = field(content, "spec", "volumeSnapshotClassName");
    GenericKubernetesResource snapshotClass =
        ApiObjects.isName(className)
            ? client.genericKubernetesResources(SnapshotApi.CLASS).withName(className).get()
            : null;
    if (snapshotClass != null
        && snapshotClass.getAdditionalProperties().get("parameters") instanceof Map<?, ?> parameters
        && !parameters.isEmpty()) {
      throw refusal(
          Status.INVALID_ARGUMENT,
          "the VolumeSnapshotClass %s has the parameters %s, but snapshots have none; remove them",
          className,
          parameters.keySet());
    }
  }

  private Snapshot find(GenericKubernetesResource content) {
    String id = field(content, "spec", "source", "snapshotHandle");
    ListSnapshotsResponse found =
        term.controller()
            .listSnapshots(ListSnapshotsRequest.newBuilder().setSnapshotId(id).build());
    if (id.isEmpty() || found.getEntriesCount() == 0) {
      throw refusal(
          Status.NOT_FOUND,
          "the snapshot \"%s\" does not exist; recreate the content with a snapshotHandle of the form VOLUME@NAME/UUID",
          id);
    }
    return found.getEntries(0).getSnapshot();
  }

  /** Stores the snapshot in the content's status, and throws if it is not ready yet. */
  private GenericKubernetesResource recordSnapshot(
      GenericKubernetesResource content, Snapshot snapshot) {
    var time = snapshot.getCreationTime();
    GenericKubernetesResource recorded =
        ApiObjects.patchStatus(
            client,
            content,
            status ->
                status
                    .put("snapshotHandle", snapshot.getSnapshotId())
                    .put("creationTime", SECONDS.toNanos(time.getSeconds()) + time.getNanos())
                    .put("restoreSize", snapshot.getSizeBytes())
                    .put("readyToUse", snapshot.getReadyToUse())
                    .putNull("error"));
    if (!snapshot.getReadyToUse()) {
      throw refusal(
          Status.UNAVAILABLE,
          "the snapshot %s is not ready; if this persists, check mirrorctl status",
          snapshot.getSnapshotId());
    }
    return recorded;
  }

  /** The snapshot controller copies the error to the VolumeSnapshot, where its owner can see it. */
  private void recordError(ObjectReference reference, String message) {
    GenericKubernetesResource content = named(reference.getName()).get();
    if (content != null
        && !SnapshotApi.isReady(content)
        && !field(content, "status", "error", "message").equals(message)) {
      var now = term.driver.env().wallClock().instant().truncatedTo(ChronoUnit.SECONDS);
      ApiObjects.patchStatus(
          client,
          content,
          status ->
              status
                  .put("readyToUse", false)
                  .putObject("error")
                  .put("message", message)
                  .put("time", now.toString()));
    }
  }

  private void delete(GenericKubernetesResource content) {
    String id = field(content, "status", "snapshotHandle");
    if (!id.isEmpty() && field(content, "spec", "deletionPolicy").equals("Delete")) {
      term.controller()
          .deleteSnapshot(DeleteSnapshotRequest.newBuilder().setSnapshotId(id).build());
      term.events.normal(content, "SnapshotDeleted", "deleted the snapshot " + id);
    }
    ApiObjects.setFinalizer(client, content, FINALIZER, false);
  }

  private Resource<GenericKubernetesResource> named(String name) {
    return client.genericKubernetesResources(SnapshotApi.CONTENT).withName(name);
  }
}
