package io.mirrorctl.kubernetes.eviction;

import static java.net.HttpURLConnection.HTTP_CONFLICT;
import static java.net.HttpURLConnection.HTTP_NOT_FOUND;

import io.fabric8.kubernetes.api.model.DeleteOptions;
import io.fabric8.kubernetes.api.model.DeleteOptionsBuilder;
import io.fabric8.kubernetes.api.model.Node;
import io.fabric8.kubernetes.api.model.NodeBuilder;
import io.fabric8.kubernetes.api.model.ObjectMeta;
import io.fabric8.kubernetes.api.model.PersistentVolume;
import io.fabric8.kubernetes.api.model.Pod;
import io.fabric8.kubernetes.api.model.PodList;
import io.fabric8.kubernetes.api.model.TaintBuilder;
import io.fabric8.kubernetes.api.model.Volume;
import io.fabric8.kubernetes.api.model.storage.CSINode;
import io.fabric8.kubernetes.client.KubernetesClient;
import io.fabric8.kubernetes.client.KubernetesClientException;
import io.mirrorctl.kubernetes.csi.Driver;
import io.mirrorctl.kubernetes.csi.VolumeId;
import io.mirrorctl.kubernetes.reconcile.ApiObjects;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.Objects;
import java.util.Optional;
import java.util.concurrent.ConcurrentHashMap;

/**
 * The Kubernetes objects that eviction reads and changes. Every method asks the API server, so an
 * outage throws {@code KubernetesClientException} instead of returning an old answer.
 *
 * <p>Threading: any thread.
 */
final class ClusterObjects {
  /** The taint that keeps a replacement away while Kubernetes still considers a node ready. */
  static final String TAINT = Driver.NAME + "/unavailable";

  /** A Kubernetes node, and its name in the mirrorctl cluster. */
  record Host(String name, Node node) {
    String nodeName() {
      return node.getMetadata().getName();
    }

    boolean isReady() {
      return node.getStatus().getConditions().stream()
          .anyMatch(one -> one.getType().equals("Ready") && one.getStatus().equals("True"));
    }

    boolean hasTaint(String key) {
      return node.getSpec().getTaints().stream().anyMatch(taint -> taint.getKey().equals(key));
    }
  }

  /** A volume of this driver to which a claim is bound. */
  record BoundVolume(VolumeId id, boolean isShared) {}

  /** The bound volumes, by {@code NAMESPACE/CLAIM}. */
  record Claims(Map<String, BoundVolume> volumes) {
    List<BoundVolume> of(Pod pod) {
      return pod.getSpec().getVolumes().stream()
          .flatMap(volume -> claimOf(pod, volume).stream())
          .map(claim -> pod.getMetadata().getNamespace() + "/" + claim)
          .flatMap(claim -> Optional.ofNullable(volumes.get(claim)).stream())
          .toList();
    }

    private static Optional<String> claimOf(Pod pod, Volume volume) {
      return volume.getEphemeral() != null
          ? Optional.of(pod.getMetadata().getName() + "-" + volume.getName())
          : Optional.ofNullable(volume.getPersistentVolumeClaim()).map(one -> one.getClaimName());
    }
  }

  private final KubernetesClient client;
  private final Driver driver;

  /** A kubelet forgets its host's name while the driver is stopped, so the names are kept. */
  private final Map<String, String> hostNames = new ConcurrentHashMap<>();

  ClusterObjects(KubernetesClient client, Driver driver) {
    this.client = client;
    this.driver = driver;
  }

  /** Returns the nodes on which the driver of this mirrorctl cluster has registered. */
  List<Host> hosts() {
    for (CSINode node : client.storage().v1().csiNodes().list().getItems()) {
      ApiObjects.hostOf(node).ifPresent(host -> hostNames.put(node.getMetadata().getName(), host));
    }
    return client
        .nodes()
        .withLabel(Driver.TOPOLOGY_KEY, driver.cluster())
        .list()
        .getItems()
        .stream()
        .map(node -> {
          String name = node.getMetadata().getName();
          return new Host(hostNames.getOrDefault(name, name), node);
        })
        .toList();
  }

  /** Returns a host's pods, without evicted ones that only a finalizer keeps in the API. */
  List<Pod> podsOn(Host host) {
    return withoutEvicted(
        client.pods().inAnyNamespace().withField("spec.nodeName", host.nodeName()).list());
  }

  /**
   * Returns the pods whose node may belong to a host other than the given ones. This includes a
   * node whose host's name is only assumed, because its driver has not been seen registered.
   */
  List<Pod> podsOutside(List<Host> hosts) {
    List<String> known = hosts.stream().map(Host::nodeName).filter(hostNames::containsKey).toList();
    return withoutEvicted(client.pods().inAnyNamespace().list()).stream()
        .filter(pod -> pod.getSpec().getNodeName() != null)
        .filter(pod -> !known.contains(pod.getSpec().getNodeName()))
        .toList();
  }

  private static List<Pod> withoutEvicted(PodList pods) {
    return pods.getItems().stream()
        .filter(pod -> !Objects.equals(pod.getMetadata().getDeletionGracePeriodSeconds(), 0L))
        .toList();
  }

  Claims claims() {
    Map<String, BoundVolume> volumes = new HashMap<>();
    for (PersistentVolume volume : client.persistentVolumes().list().getItems()) {
      var spec = volume.getSpec();
      // A released volume still names its claim, whose name another claim may have now.
      if (spec.getCsi() != null
          && spec.getCsi().getDriver().equals(Driver.NAME)
          && spec.getClaimRef() != null
          && "Bound".equals(volume.getStatus().getPhase())) {
        String claim = spec.getClaimRef().getNamespace() + "/" + spec.getClaimRef().getName();
        // The kubelet stages a volume with its first access mode.
        boolean isShared = spec.getAccessModes().getFirst().endsWith("Many");
        VolumeId.parse(spec.getCsi().getVolumeHandle())
            .ifPresent(id -> volumes.put(claim, new BoundVolume(id, isShared)));
      }
    }
    return new Claims(volumes);
  }

  void setTaint(Host host, boolean isTainted) {
    try {
      editTaint(host, isTainted);
    } catch (KubernetesClientException e) {
      if (e.getCode() != HTTP_CONFLICT) {
        throw e;
      }
      editTaint(host, isTainted); // All drivers notice a fault at once, and another one was first.
    }
  }

  private void editTaint(Host host, boolean isTainted) {
    var _ =
        client
            .nodes()
            .withName(host.nodeName())
            .edit(node -> {
              var spec =
                  new NodeBuilder(node)
                      .editSpec()
                      .removeMatchingFromTaints(taint -> taint.getKey().equals(TAINT));
              if (isTainted) {
                spec.addToTaints(
                    new TaintBuilder().withKey(TAINT).withEffect("NoSchedule").build());
              }
              return spec.endSpec().build();
            });
  }

  /**
   * Deletes a pod without waiting for its kubelet.
   *
   * @return false if the pod is already gone, or another one has taken its name
   */
  boolean delete(Pod pod) {
    ObjectMeta own = pod.getMetadata();
    // The client's own method cannot send the UID.
    DeleteOptions options =
        new DeleteOptionsBuilder()
            .withGracePeriodSeconds(0L)
            .withNewPreconditions(null, own.getUid())
            .build();
    String path = "/api/v1/namespaces/%s/pods/%s".formatted(own.getNamespace(), own.getName());
    try {
      return client.raw(path, "DELETE", options) != null;
    } catch (KubernetesClientException e) {
      if (e.getCode() == HTTP_CONFLICT || e.getCode() == HTTP_NOT_FOUND) {
        return false;
      }
      throw e;
    }
  }
}
