package io.mirrorctl.kubernetes.reconcile;

import io.fabric8.kubernetes.api.model.HasMetadata;
import io.fabric8.kubernetes.api.model.ObjectReference;
import io.fabric8.kubernetes.api.model.ObjectReferenceBuilder;
import io.fabric8.kubernetes.api.model.PersistentVolumeClaim;
import io.fabric8.kubernetes.api.model.Quantity;
import io.fabric8.kubernetes.api.model.storage.CSINode;
import io.fabric8.kubernetes.api.model.storage.CSINodeDriver;
import io.fabric8.kubernetes.client.KubernetesClient;
import io.fabric8.kubernetes.client.dsl.base.PatchContext;
import io.fabric8.kubernetes.client.dsl.base.PatchType;
import io.mirrorctl.kubernetes.csi.Driver;
import java.math.BigDecimal;
import java.math.RoundingMode;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.function.Consumer;
import java.util.regex.Pattern;
import java.util.stream.Stream;
import org.jspecify.annotations.Nullable;
import tools.jackson.databind.node.JsonNodeFactory;
import tools.jackson.databind.node.ObjectNode;

/** Reads and changes the fields that several kinds of Kubernetes objects have. */
public final class ApiObjects {
  /** The key of a size in requests and capacities. */
  static final String STORAGE = "storage";

  private static final Pattern NAME = Pattern.compile("[a-z0-9][-.a-z0-9]{0,252}");

  private ApiObjects() {}

  /** Returns a node's name in the mirrorctl cluster, if its kubelet has registered the driver. */
  public static Optional<String> hostOf(CSINode node) {
    // The API server sends null instead of an empty list.
    return Stream.ofNullable(node.getSpec().getDrivers())
        .flatMap(List::stream)
        .filter(driver -> driver.getName().equals(Driver.NAME))
        .map(CSINodeDriver::getNodeID)
        .findFirst();
  }

  /** Returns whether a text that Kubernetes has not validated can be the name of an object. */
  static boolean isName(String text) {
    return NAME.matcher(text).matches();
  }

  /** Reads a claim. A later claim of the same name does not count. */
  static Optional<PersistentVolumeClaim> claim(KubernetesClient client, ObjectReference claim) {
    return Optional.ofNullable(
            client
                .persistentVolumeClaims()
                .inNamespace(claim.getNamespace())
                .withName(claim.getName())
                .get())
        .filter(found -> found.getMetadata().getUid().equals(claim.getUid()));
  }

  static ObjectReference reference(HasMetadata object) {
    return new ObjectReferenceBuilder()
        .withApiVersion(object.getApiVersion())
        .withKind(object.getKind())
        .withNamespace(object.getMetadata().getNamespace())
        .withName(object.getMetadata().getName())
        .withUid(object.getMetadata().getUid())
        .build();
  }

  /** Returns the value of an annotation, or the empty string. */
  static String annotation(HasMetadata object, String key) {
    Map<String, String> annotations = object.getMetadata().getAnnotations();
    return annotations == null ? "" : annotations.getOrDefault(key, "");
  }

  /** Returns the size in bytes, or 0 if there is none. It is at most {@link Long#MAX_VALUE}. */
  static long storage(Map<String, Quantity> resources) {
    Quantity size = resources.get(STORAGE);
    return size == null
        ? 0
        : size.getNumericalAmount()
            .min(BigDecimal.valueOf(Long.MAX_VALUE))
            .setScale(0, RoundingMode.CEILING)
            .longValueExact();
  }

  /** Returns a size with a binary unit, because kubectl shows the notation that it is given. */
  static Quantity quantity(long bytes) {
    int unit = bytes == 0 ? 0 : Long.numberOfTrailingZeros(bytes) / 10;
    return new Quantity(
        Long.toString(bytes >> (10 * unit)), unit == 0 ? "" : "KMGTPE".charAt(unit - 1) + "i");
  }

  /**
   * Sends a JSON merge patch, in which null removes a field. It fails with a conflict if the object
   * has changed since it was read.
   *
   * @return the changed object
   */
  static <T extends HasMetadata> T patch(
      KubernetesClient client, T object, Consumer<ObjectNode> change) {
    return client
        .resource(object)
        .patch(PatchContext.of(PatchType.JSON_MERGE), conditionalPatch(object, change));
  }

  /** Like {@link #patch}, but the change applies to the object's status. */
  static <T extends HasMetadata> T patchStatus(
      KubernetesClient client, T object, Consumer<ObjectNode> change) {
    return client
        .resource(object)
        .subresource("status")
        .patch(
            PatchContext.of(PatchType.JSON_MERGE),
            conditionalPatch(object, root -> change.accept(root.putObject("status"))));
  }

  /** Sets an annotation with {@link #patch}, or removes it if the value is null. */
  static <T extends HasMetadata> T annotate(
      KubernetesClient client, T object, String key, @Nullable String value) {
    return patch(client, object, root -> root.withObject("/metadata/annotations").put(key, value));
  }

  /** Adds or removes a finalizer with {@link #patch}, unless that would change nothing. */
  static <T extends HasMetadata> T setFinalizer(
      KubernetesClient client, T object, String finalizer, boolean present) {
    if (object.hasFinalizer(finalizer) == present) {
      return object;
    }
    return patch(
        client,
        object,
        root -> {
          var finalizers = root.withArray("/metadata/finalizers");
          object.getFinalizers().stream()
              .filter(f -> !f.equals(finalizer))
              .forEach(finalizers::add);
          if (present) {
            finalizers.add(finalizer);
          }
        });
  }

  /** Deletes an object if it exists. It fails with a conflict if the object has changed. */
  static void delete(KubernetesClient client, HasMetadata object) {
    client.resource(object).lockResourceVersion(object.getMetadata().getResourceVersion()).delete();
  }

  private static String conditionalPatch(HasMetadata object, Consumer<ObjectNode> change) {
    ObjectNode root = JsonNodeFactory.instance.objectNode();
    root.putObject("metadata").put("resourceVersion", object.getMetadata().getResourceVersion());
    change.accept(root);
    return root.toString();
  }
}
