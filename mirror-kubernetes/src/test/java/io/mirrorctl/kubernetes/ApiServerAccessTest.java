package io.mirrorctl.kubernetes;

import static java.nio.charset.StandardCharsets.UTF_8;
import static org.assertj.core.api.Assertions.assertThat;
import static org.assertj.core.api.Assertions.assertThatThrownBy;

import com.sun.net.httpserver.HttpExchange;
import com.sun.net.httpserver.HttpServer;
import io.mirrorctl.cli.host.KubernetesSettings;
import io.mirrorctl.node.host.CertificateAuthority;
import java.io.IOException;
import java.net.InetAddress;
import java.net.InetSocketAddress;
import java.nio.file.Path;
import java.util.Set;
import java.util.concurrent.ConcurrentHashMap;
import java.util.function.Predicate;
import java.util.stream.Collectors;
import java.util.stream.Stream;
import org.junit.jupiter.api.AfterEach;
import org.junit.jupiter.api.BeforeEach;
import org.junit.jupiter.api.Tag;
import org.junit.jupiter.api.Test;
import tools.jackson.databind.json.JsonMapper;
import tools.jackson.databind.node.ObjectNode;

/** Checks tokens against a server that answers only access reviews. */
@Tag("slow")
class ApiServerAccessTest {
  private static final Path MANIFEST = Path.of("../packaging/kubernetes.yaml");
  private static final JsonMapper JSON = new JsonMapper();

  private final Set<String> reviewed = ConcurrentHashMap.newKeySet();
  private volatile Predicate<String> allowed = _ -> true;
  private HttpServer server;

  @BeforeEach
  void start() throws IOException {
    server = HttpServer.create(new InetSocketAddress(InetAddress.getLoopbackAddress(), 0), 0);
    server.createContext("/apis/authorization.k8s.io/v1/selfsubjectaccessreviews", this::review);
    server.start();
  }

  @AfterEach
  void stop() {
    server.stop(0);
  }

  private void review(HttpExchange exchange) throws IOException {
    try (exchange) {
      var review = (ObjectNode) JSON.readTree(exchange.getRequestBody().readAllBytes());
      if (!"Bearer valid".equals(exchange.getRequestHeaders().getFirst("Authorization"))) {
        exchange.sendResponseHeaders(401, -1);
        return;
      }
      String permission =
          Stream.of("namespace", "verb", "group", "resource", "subresource")
              .map(key -> review.at("/spec/resourceAttributes/" + key).asString(""))
              .collect(Collectors.joining(":"));
      reviewed.add(permission);
      review.putObject("status").put("allowed", allowed.test(permission));
      byte[] body = review.toString().getBytes(UTF_8);
      exchange.sendResponseHeaders(201, body.length);
      exchange.getResponseBody().write(body);
    }
  }

  private KubernetesSettings settings(String token) throws IOException {
    String url = "http://127.0.0.1:" + server.getAddress().getPort();
    String authority = CertificateAuthority.create().certificate();
    return new KubernetesSettings("lab", "h1", "kubelet.conf", url, authority, token, "/kubelet");
  }

  @Test
  void everyRuleOfTheManifestIsReviewed() throws IOException {
    ApiServerAccess.check(settings("valid"), MANIFEST);

    assertThat(reviewed)
        .contains(
            ":delete::pods:",
            ":patch::persistentvolumeclaims:status",
            "mirrorctl:update:coordination.k8s.io:leases:")
        .noneMatch(permission -> permission.contains("secrets"));
  }

  @Test
  void aMissingPermissionIsNamed() {
    allowed = permission -> !permission.equals(":delete::pods:");

    assertThatThrownBy(() -> ApiServerAccess.check(settings("valid"), MANIFEST))
        .hasMessageContaining("does not permit the driver to delete pods; run kubectl apply");
  }

  @Test
  void aRejectedTokenIsDistinguishedFromAServerThatIsDown() throws IOException {
    KubernetesSettings settings = settings("revoked");
    assertThatThrownBy(() -> ApiServerAccess.check(settings, MANIFEST))
        .hasMessageContaining("rejects the token");

    server.stop(0);
    assertThatThrownBy(() -> ApiServerAccess.check(settings, MANIFEST))
        .hasMessageContaining("check that it is running");
  }
}
