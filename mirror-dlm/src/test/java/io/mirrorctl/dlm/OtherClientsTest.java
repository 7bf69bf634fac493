package io.mirrorctl.dlm;

import static io.mirrorctl.dlm.lock.LockMode.EX;
import static org.assertj.core.api.Assertions.assertThat;
import static org.assertj.core.api.Assertions.assertThatThrownBy;
import static org.awaitility.Awaitility.await;

import com.google.common.base.Throwables;
import io.mirrorctl.core.TestTimeout;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.dlm.zookeeper.ChildJvm;
import io.mirrorctl.dlm.zookeeper.TcpProxy;
import java.io.IOException;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.List;
import java.util.concurrent.Callable;
import java.util.concurrent.CompletableFuture;
import javax.security.auth.login.Configuration;
import org.apache.curator.framework.CuratorFramework;
import org.apache.curator.framework.CuratorFrameworkFactory;
import org.apache.curator.retry.RetryOneTime;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.condition.EnabledIfSystemProperty;
import org.junit.jupiter.api.io.TempDir;

/** Tests {@link Locks} with clients whose settings or versions an application has chosen. */
class OtherClientsTest {
  private static final String JAAS = "java.security.auth.login.config";

  @TempDir Path directory;

  @Test
  void aLockSurvivesAReconnectionIfJaasHasNoLoginForZooKeeper() throws Exception {
    Path jaas = Files.writeString(directory.resolve("jaas"), "Other { a.Login required; };");
    System.setProperty(JAAS, jaas.toString());
    Configuration.getConfiguration().refresh();
    try (var rig = new LocksRig(directory.resolve("server"))) {
      TcpProxy proxy = rig.resources.closeLater(new TcpProxy(rig.server.connectString()));
      CuratorFramework curator = rig.curator(client -> client.connectString(proxy.connectString()));
      try (Locks locks = Locks.using(curator, "/shop");
          LockHandle held = locks.acquire("leader", EX, TestTimeout.AFTER)) {
        int connections = proxy.connections();
        proxy.cut();
        proxy.restore();
        await().atMost(TestTimeout.AFTER).until(() -> proxy.connections() > connections);

        locks.acquire("other", EX, TestTimeout.AFTER).close();

        assertThat(held.isHeld()).isTrue();
      }
    } finally {
      System.clearProperty(JAAS);
      Configuration.getConfiguration().refresh();
    }
  }

  @Test
  void aCallbackThatFailsWhileConnectingDoesNotStrandTheCaller() {
    var failure = new NoSuchMethodError();
    LockSession.Connector connector =
        loop -> {
          loop.execute(() -> {
            throw failure;
          });
          return new CompletableFuture<>();
        };

    assertThatThrownBy(() -> LockSession.open(connector, Env.system()))
        .isInstanceOf(IOException.class)
        .hasCause(failure);
  }

  /** The script .ci/zookeeper downloads the libraries. */
  @Test
  @EnabledIfSystemProperty(named = "client.jars", matches = ".+")
  void theOldestSupportedLibrariesWorkAndOlderOnesAreRefused() throws Exception {
    try (var rig = new LocksRig(directory)) {
      assertThat(results("oldest", rig)).containsExactly("result: held", "result: held");
      assertThat(results("too-old", rig)).containsExactly("result: refused", "result: refused");
      assertThat(results("old-guava", rig)).containsExactly("result: refused", "result: refused");
    }
  }

  /** A trial would miss the methods that are called only when something fails. */
  @Test
  @EnabledIfSystemProperty(named = "client.jars", matches = ".+")
  void theOldestSupportedLibrariesHaveEverythingThatIsUsed() throws Exception {
    Path oldest = Path.of(System.getProperty("client.jars"), "oldest");

    // As docs/java.md says, the embedded server needs a current ZooKeeper.
    // So do RefusedHosts and EnsembleMember, which run only in the server that the package ships.
    String keys = "org.apache.zookeeper.common.X509Util.";
    String config = "(Lorg/apache/zookeeper/common/ZKConfig;)Ljavax/net/ssl/";
    assertThat(UnresolvedReferences.of(List.of(Env.class, Locks.class), oldest))
        .containsExactly(
            "io.mirrorctl.dlm.zookeeper.EmbeddedZooKeeper$Server.getClientPort()I",
            keys + "buildKeyManager" + config + "X509KeyManager;",
            keys + "buildServerTrustManager" + config + "X509TrustManager;",
            keys + "buildTrustManager" + config + "X509TrustManager;",
            "org.apache.zookeeper.server.quorum.QuorumPeerConfig.getPurgeIntervalInMs()I");
  }

  private static List<String> results(String libraries, LocksRig rig) {
    String classPath =
        "%s/%s/*:%s"
            .formatted(
                System.getProperty("client.jars"),
                libraries,
                System.getProperty("java.class.path"));
    try (ChildJvm child =
        ChildJvm.start(Application.class, List.of("-cp", classPath), rig.server.connectString())) {
      return child.output().lines().filter(line -> line.startsWith("result: ")).toList();
    }
  }

  /** Takes a lock on a borrowed session, and then on a session of its own. */
  public static final class Application {
    private Application() {}

    public static void main(String[] servers) throws Exception {
      try (var curator = CuratorFrameworkFactory.newClient(servers[0], new RetryOneTime(1000))) {
        curator.start();
        report(() -> Locks.using(curator, "/shop"));
        report(() -> Locks.connect(servers[0], "/shop"));
      } finally {
        Runtime.getRuntime().halt(0);
      }
    }

    private static void report(Callable<Locks> open) throws Exception {
      try (Locks locks = open.call();
          LockHandle held = locks.acquire("leader", EX, TestTimeout.AFTER)) {
        System.out.println("result: " + (held.isHeld() ? "held" : "lost"));
      } catch (IOException e) {
        boolean isRefused =
            Throwables.getCausalChain(e).stream().anyMatch(LinkageError.class::isInstance);
        System.out.println("result: " + (isRefused ? "refused" : e));
      }
    }
  }
}
