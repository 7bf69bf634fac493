package io.mirrorctl.kubernetes;

import static java.nio.charset.StandardCharsets.US_ASCII;

import com.google.common.base.Splitter;
import com.google.common.base.Throwables;
import com.google.common.collect.Lists;
import io.fabric8.kubernetes.api.model.authorization.v1.ResourceAttributes;
import io.fabric8.kubernetes.api.model.authorization.v1.ResourceAttributesBuilder;
import io.fabric8.kubernetes.api.model.authorization.v1.SelfSubjectAccessReviewBuilder;
import io.fabric8.kubernetes.api.model.rbac.ClusterRole;
import io.fabric8.kubernetes.api.model.rbac.PolicyRule;
import io.fabric8.kubernetes.api.model.rbac.Role;
import io.fabric8.kubernetes.client.Config;
import io.fabric8.kubernetes.client.ConfigBuilder;
import io.fabric8.kubernetes.client.KubernetesClient;
import io.fabric8.kubernetes.client.KubernetesClientBuilder;
import io.fabric8.kubernetes.client.KubernetesClientException;
import io.fabric8.kubernetes.client.jdkhttp.JdkHttpClientFactory;
import io.grpc.StatusRuntimeException;
import io.mirrorctl.cli.host.KubernetesSettings;
import io.mirrorctl.core.env.BuildIdentity;
import io.mirrorctl.kubernetes.reconcile.LeaderElection;
import io.mirrorctl.node.answer.CommandException;
import io.mirrorctl.node.answer.ExitCode;
import java.io.IOException;
import java.io.InputStream;
import java.net.HttpURLConnection;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.ArrayList;
import java.util.Base64;
import java.util.List;
import java.util.Objects;
import org.jspecify.annotations.Nullable;

/** The driver's access to the API server of Kubernetes. */
final class ApiServerAccess {
  private static final int MAX_NAMED_PERMISSIONS = 5;

  private ApiServerAccess() {}

  /** Returns a client that has not connected yet. It ignores kubeconfigs and the environment. */
  static KubernetesClient client(KubernetesSettings settings) {
    return client(config(settings));
  }

  private static KubernetesClient client(ConfigBuilder config) {
    return new KubernetesClientBuilder()
        .withConfig(config.build())
        .withHttpClientFactory(new JdkHttpClientFactory())
        .build();
  }

  private static ConfigBuilder config(KubernetesSettings settings) {
    return new ConfigBuilder(Config.empty())
        .withAutoConfigure(false)
        .withMasterUrl(settings.server())
        .withCaCertData(
            Base64.getEncoder().encodeToString(settings.certificateAuthority().getBytes(US_ASCII)))
        .withOauthToken(settings.token())
        .withUserAgent("mirrorctl-csi/" + BuildIdentity.current());
  }

  /**
   * Checks that the API server accepts the token, and permits all that the roles in a manifest do.
   *
   * @throws CommandException with the remedy, if it does not
   */
  static void check(KubernetesSettings settings, Path manifest) throws IOException {
    List<String> denied = new ArrayList<>();
    try (KubernetesClient client = client(config(settings).withRequestRetryBackoffLimit(0))) {
      for (ResourceAttributes permission : permissions(client, manifest)) {
        if (!isAllowed(client, permission)) {
          denied.add(describe(permission));
        }
      }
      if (denied.isEmpty()) {
        LeaderElection.requireOwnCluster(client, settings.cluster());
      }
    } catch (StatusRuntimeException e) {
      throw new CommandException(
          ExitCode.FAILED, String.valueOf(e.getStatus().getDescription()), e);
    } catch (KubernetesClientException e) {
      throw new CommandException(ExitCode.FAILED, describe(e, settings), e);
    }
    if (!denied.isEmpty()) {
      int unnamed = Math.max(0, denied.size() - MAX_NAMED_PERMISSIONS);
      throw new CommandException(
          ExitCode.FAILED,
          "the token does not permit the driver to %s%s; run kubectl apply -f %s, and use the token of the Secret that it creates"
              .formatted(
                  String.join(", ", denied.subList(0, denied.size() - unnamed)),
                  unnamed == 0 ? "" : " (and %d more)".formatted(unnamed),
                  manifest));
    }
  }

  private static List<ResourceAttributes> permissions(KubernetesClient client, Path manifest)
      throws IOException {
    List<ResourceAttributes> permissions = new ArrayList<>();
    try (InputStream in = Files.newInputStream(manifest)) {
      for (Object item : client.load(in).items()) {
        if (item instanceof ClusterRole role) {
          role.getRules().forEach(rule -> expand(rule, null, permissions));
        } else if (item instanceof Role role) {
          String namespace = role.getMetadata().getNamespace();
          role.getRules().forEach(rule -> expand(rule, namespace, permissions));
        }
      }
    }
    return permissions;
  }

  private static void expand(
      PolicyRule rule, @Nullable String namespace, List<ResourceAttributes> permissions) {
    List<String> names = rule.getResourceNames().isEmpty() ? List.of("") : rule.getResourceNames();
    for (List<String> one :
        Lists.cartesianProduct(rule.getApiGroups(), rule.getResources(), names, rule.getVerbs())) {
      List<String> resource = Splitter.on('/').limit(2).splitToList(one.get(1));
      permissions.add(
          new ResourceAttributesBuilder()
              .withNamespace(namespace)
              .withGroup(one.get(0))
              .withResource(resource.getFirst())
              .withSubresource(resource.size() > 1 ? resource.getLast() : null)
              .withName(one.get(2))
              .withVerb(one.get(3))
              .build());
    }
  }

  private static boolean isAllowed(KubernetesClient client, ResourceAttributes permission) {
    var review =
        new SelfSubjectAccessReviewBuilder()
            .withNewSpec()
            .withResourceAttributes(permission)
            .endSpec()
            .build();
    return client
        .authorization()
        .v1()
        .selfSubjectAccessReview()
        .create(review)
        .getStatus()
        .getAllowed();
  }

  private static String describe(ResourceAttributes permission) {
    String subresource = permission.getSubresource();
    return "%s %s%s"
        .formatted(
            permission.getVerb(),
            permission.getResource(),
            subresource == null ? "" : "/" + subresource);
  }

  private static String describe(KubernetesClientException failure, KubernetesSettings settings) {
    if (failure.getCode() == HttpURLConnection.HTTP_UNAUTHORIZED) {
      return "the API server at %s rejects the token, which is incomplete, revoked or from another cluster; save the token of the Secret again"
          .formatted(settings.server());
    }
    Throwable cause = Throwables.getRootCause(failure);
    return "cannot use the API server at %s: %s; check that it is running, and that %s has its address and certificate authority"
        .formatted(
            settings.server(),
            Objects.requireNonNullElse(cause.getMessage(), "the connection has failed"),
            settings.kubeconfig());
  }
}
