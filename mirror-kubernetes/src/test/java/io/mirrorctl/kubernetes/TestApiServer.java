package io.mirrorctl.kubernetes;

import static java.nio.charset.StandardCharsets.UTF_8;
import static org.awaitility.Awaitility.await;

import io.fabric8.kubernetes.api.model.NamespaceBuilder;
import io.fabric8.kubernetes.api.model.authentication.TokenRequestBuilder;
import io.fabric8.kubernetes.client.Config;
import io.fabric8.kubernetes.client.ConfigBuilder;
import io.fabric8.kubernetes.client.KubernetesClient;
import io.fabric8.kubernetes.client.KubernetesClientBuilder;
import io.fabric8.kubernetes.client.KubernetesClientException;
import io.fabric8.kubernetes.client.dsl.FieldValidateable.Validation;
import io.mirrorctl.core.FreePorts;
import io.mirrorctl.core.TestTimeout;
import io.mirrorctl.core.block.HostPrerequisites;
import java.io.IOException;
import java.io.InputStream;
import java.io.UncheckedIOException;
import java.nio.file.Files;
import java.nio.file.Path;
import java.security.GeneralSecurityException;
import java.security.KeyPairGenerator;
import java.util.Base64;
import java.util.UUID;
import java.util.concurrent.atomic.AtomicInteger;
import java.util.function.BooleanSupplier;
import org.jspecify.annotations.Nullable;

/**
 * A real kube-apiserver with etcd on the loopback interface, to which the shipped manifest has been
 * applied. All tests of a JVM share it, so each test removes the objects that could disturb others.
 * Tests that use it need the tag {@code slow}.
 *
 * <p>No controller, scheduler or kubelet runs. Pods therefore need no service account, new nodes
 * get no taint, and claims and volumes get no protective finalizer.
 */
public final class TestApiServer {
  /** The shipped manifest, relative to the module's directory. */
  public static final Path MANIFEST = Path.of("../packaging/kubernetes.yaml");

  /** Runs the servers until its input is closed, which happens however the JVM exits. */
  private static final String SCRIPT =
      """
      bin=$1 etcd=http://127.0.0.1:$2 peer=http://127.0.0.1:$3
      "$bin/etcd" --data-dir etcd --unsafe-no-fsync --log-level error \
        --listen-client-urls $etcd --advertise-client-urls $etcd \
        --listen-peer-urls $peer --initial-advertise-peer-urls $peer --initial-cluster default=$peer &
      first=$!
      "$bin/kube-apiserver" --etcd-servers $etcd --cert-dir . --secure-port $4 \
        --bind-address 127.0.0.1 --advertise-address 127.0.0.1 --endpoint-reconciler-type none \
        --service-cluster-ip-range 192.0.2.0/24 --token-auth-file users.csv --authorization-mode RBAC \
        --service-account-issuer test --service-account-key-file key.pem --service-account-signing-key-file key.pem \
        --disable-admission-plugins ServiceAccount,TaintNodesByCondition,StorageObjectInUseProtection \
        --enable-priority-and-fairness=false &
      second=$!
      cat <&3 >/dev/null &
      wait -n
      kill -KILL $first $second $! 2>/dev/null
      wait
      tail -n 20 log >&4
      rm -r "$PWD"
      """;

  private static @Nullable TestApiServer shared;

  private final AtomicInteger namespaces = new AtomicInteger();
  private final Path directory;
  private final String url;
  private final Process servers;
  private final KubernetesClient admin;
  private final String token;
  private final KubernetesClient serviceAccount;

  /** Returns the server, which the first call starts. Call it on the test's own thread. */
  public static synchronized TestApiServer get() {
    if (shared == null) {
      String cache =
          System.getenv().getOrDefault("XDG_CACHE_HOME", System.getenv("HOME") + "/.cache");
      Path programs = Path.of(cache, "mirrorctl/kubernetes-1.34.3/bin");
      HostPrerequisites.requirePrograms("bash", programs + "/etcd", programs + "/kube-apiserver");
      try {
        shared = new TestApiServer(programs);
      } catch (IOException e) {
        throw new UncheckedIOException(e);
      } catch (GeneralSecurityException e) {
        throw new IllegalStateException(e);
      }
    }
    return shared;
  }

  private TestApiServer(Path programs) throws IOException, GeneralSecurityException {
    directory = Files.createTempDirectory("api-server");
    String adminToken = UUID.randomUUID().toString();
    Files.writeString(directory.resolve("users.csv"), adminToken + ",admin,admin,system:masters\n");
    var keys = KeyPairGenerator.getInstance("RSA");
    keys.initialize(2048);
    Files.writeString(
        directory.resolve("key.pem"),
        "-----BEGIN PRIVATE KEY-----\n%s\n-----END PRIVATE KEY-----\n"
            .formatted(
                Base64.getMimeEncoder()
                    .encodeToString(keys.generateKeyPair().getPrivate().getEncoded())));
    int port = FreePorts.next();
    url = "https://127.0.0.1:" + port;
    var command =
        new ProcessBuilder(
            "bash",
            "-c",
            "trap '' PIPE; exec 3<&0 4>&1 >log 2>&1\n" + SCRIPT,
            "api-server",
            programs.toString(),
            Integer.toString(FreePorts.next()),
            Integer.toString(FreePorts.next()),
            Integer.toString(port));
    command.environment().keySet().removeIf(name -> !name.equals("PATH"));
    servers = command.directory(directory.toFile()).start();
    // The server writes its key after its certificate.
    awaitStartup(() -> Files.exists(directory.resolve("apiserver.key")));
    admin = new KubernetesClientBuilder().withConfig(config(adminToken)).build();
    awaitStartup(() -> "ok".equals(admin.raw("/readyz")));
    try (InputStream manifest = Files.newInputStream(MANIFEST)) {
      admin
          .load(manifest)
          .items()
          .forEach(object -> admin.resource(object).fieldValidation(Validation.STRICT).create());
    }
    token =
        admin
            .serviceAccounts()
            .inNamespace("mirrorctl")
            .withName("mirrorctl")
            .tokenRequest(
                new TokenRequestBuilder()
                    .withNewSpec()
                    .withExpirationSeconds(86_400L)
                    .endSpec()
                    .build())
            .getStatus()
            .getToken();
    serviceAccount = new KubernetesClientBuilder().withConfig(config(token)).build();
    // The authorizer learns about new roles asynchronously.
    awaitStartup(() ->
        serviceAccount.nodes().list() != null
            && serviceAccount.configMaps().inNamespace("mirrorctl").list() != null);
  }

  private void awaitStartup(BooleanSupplier condition) throws IOException {
    await()
        .atMost(TestTimeout.AFTER)
        .ignoreExceptionsInstanceOf(KubernetesClientException.class)
        .until(() -> !servers.isAlive() || condition.getAsBoolean());
    if (!servers.isAlive()) {
      throw new IOException(
          "the API server has exited: "
              + new String(servers.getInputStream().readAllBytes(), UTF_8));
    }
  }

  /** Returns a client with all permissions. Do not close it. */
  public KubernetesClient admin() {
    return admin;
  }

  /** Returns a client of the manifest's service account. Do not close it. */
  public KubernetesClient serviceAccount() {
    return serviceAccount;
  }

  public String url() {
    return url;
  }

  /** Returns the PEM file that identifies the server. */
  public Path certificateAuthority() {
    return directory.resolve("apiserver.crt");
  }

  /** Returns a token of the manifest's service account. */
  public String token() {
    return token;
  }

  /** Returns the configuration of a client. Nothing in it comes from the environment. */
  public Config config(String token) {
    return new ConfigBuilder(Config.empty())
        .withMasterUrl(url)
        .withCaCertFile(certificateAuthority().toString())
        .withOauthToken(token)
        .withRequestRetryBackoffLimit(0)
        .withRequestTimeout(Math.toIntExact(TestTimeout.AFTER.toMillis()))
        .build();
  }

  /** Creates a namespace, and returns its name. */
  public String newNamespace() {
    String name = "test-" + namespaces.incrementAndGet();
    admin
        .resource(new NamespaceBuilder().withNewMetadata().withName(name).endMetadata().build())
        .create();
    return name;
  }
}
