package io.mirrorctl.kubernetes.reconcile;

import static io.mirrorctl.kubernetes.csi.CsiCalls.refusal;

import com.google.protobuf.TextFormat;
import io.fabric8.kubernetes.api.model.ConfigMap;
import io.fabric8.kubernetes.api.model.ConfigMapBuilder;
import io.fabric8.kubernetes.api.model.PersistentVolume;
import io.fabric8.kubernetes.client.KubernetesClient;
import io.fabric8.kubernetes.client.dsl.Informable;
import io.fabric8.kubernetes.client.dsl.Resource;
import io.grpc.Status;
import io.mirrorctl.kubernetes.csi.Driver;
import io.mirrorctl.kubernetes.proto.CreateVolumeRequest;

/**
 * Everything that is needed to create a claim's volume and its PersistentVolume. It is stored from
 * before the first CreateVolume until the PersistentVolume exists, so that any leader can finish
 * the work, even if the claim, its class or its snapshot has been deleted.
 *
 * <p>It is a ConfigMap in the driver's namespace, with the name of the PersistentVolume. An
 * annotation of the claim would let the claim's owner forge it, for example to restore another
 * namespace's snapshot.
 *
 * @param volume the PersistentVolume, without the fields that depend on CreateVolume's response
 */
record ProvisioningIntent(CreateVolumeRequest request, PersistentVolume volume) {
  private static final String LABEL = Driver.NAME + "/provisioning";
  private static final String REQUEST = "request";
  private static final String VOLUME = "persistentVolume";

  static Informable<ConfigMap> all(KubernetesClient client) {
    return client.configMaps().inNamespace(Reconcilers.NAMESPACE).withLabel(LABEL);
  }

  static Resource<ConfigMap> named(KubernetesClient client, String volumeName) {
    return client.configMaps().inNamespace(Reconcilers.NAMESPACE).withName(volumeName);
  }

  /** Decodes a stored intent, or throws {@code DATA_LOSS}. */
  static ProvisioningIntent parse(KubernetesClient client, ConfigMap stored) {
    try {
      var request = CreateVolumeRequest.newBuilder();
      TextFormat.Parser.newBuilder()
          .setAllowUnknownFields(true)
          .build()
          .merge(stored.getData().getOrDefault(REQUEST, ""), request);
      PersistentVolume volume =
          client
              .getKubernetesSerialization()
              .unmarshal(stored.getData().getOrDefault(VOLUME, ""), PersistentVolume.class);
      String name = stored.getMetadata().getName();
      if (!request.getName().equals(name) || volume.getSpec().getClaimRef() == null) {
        throw new IllegalArgumentException("it does not describe " + name);
      }
      return new ProvisioningIntent(request.build(), volume);
    } catch (TextFormat.ParseException | RuntimeException e) {
      throw refusal(
          Status.DATA_LOSS,
          "the ConfigMap %s/%s is damaged: %s; delete it",
          Reconcilers.NAMESPACE,
          stored.getMetadata().getName(),
          String.valueOf(e.getMessage()));
    }
  }

  /** Stores this intent. It fails with a conflict if the claim already has one. */
  ConfigMap store(KubernetesClient client) {
    return client
        .resource(
            new ConfigMapBuilder()
                .withNewMetadata()
                .withNamespace(Reconcilers.NAMESPACE)
                .withName(request.getName())
                .addToLabels(LABEL, "")
                .endMetadata()
                .withImmutable(true)
                .addToData(REQUEST, TextFormat.printer().printToString(request))
                .addToData(VOLUME, client.getKubernetesSerialization().asJson(volume))
                .build())
        .create();
  }
}
