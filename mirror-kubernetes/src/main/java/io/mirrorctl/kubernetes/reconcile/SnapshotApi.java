package io.mirrorctl.kubernetes.reconcile;

import io.fabric8.kubernetes.api.model.GenericKubernetesResource;
import io.fabric8.kubernetes.client.dsl.base.ResourceDefinitionContext;

/** The custom resources of the standard snapshot controller, which users install themselves. */
final class SnapshotApi {
  static final String GROUP = "snapshot.storage.k8s.io";
  static final String VERSION = "v1";
  static final ResourceDefinitionContext SNAPSHOT =
      define("VolumeSnapshot", "volumesnapshots", true);
  static final ResourceDefinitionContext CONTENT =
      define("VolumeSnapshotContent", "volumesnapshotcontents", false);
  static final ResourceDefinitionContext CLASS =
      define("VolumeSnapshotClass", "volumesnapshotclasses", false);

  private SnapshotApi() {}

  /** Returns the value of a nested field as text, or the empty string. */
  static String field(GenericKubernetesResource object, String... path) {
    Object value = object.get((Object[]) path);
    return value == null ? "" : value.toString();
  }

  static boolean isReady(GenericKubernetesResource object) {
    return Boolean.parseBoolean(field(object, "status", "readyToUse"));
  }

  private static ResourceDefinitionContext define(String kind, String plural, boolean namespaced) {
    return new ResourceDefinitionContext.Builder()
        .withGroup(GROUP)
        .withVersion(VERSION)
        .withKind(kind)
        .withPlural(plural)
        .withNamespaced(namespaced)
        .build();
  }
}
