package io.mirrorctl.dlm;

import static io.mirrorctl.dlm.lock.LockMode.EX;
import static java.nio.charset.StandardCharsets.UTF_8;
import static org.assertj.core.api.Assertions.assertThat;
import static org.assertj.core.api.Assertions.assertThatThrownBy;
import static org.awaitility.Awaitility.await;

import com.google.common.base.Throwables;
import io.mirrorctl.core.TestTimeout;
import io.mirrorctl.core.Undeclared;
import io.mirrorctl.dlm.lock.StoredLocks;
import io.mirrorctl.dlm.store.Store;
import io.mirrorctl.dlm.store.StoreException;
import io.mirrorctl.dlm.store.StoreException.Kind;
import io.mirrorctl.dlm.zookeeper.TcpProxy;
import java.io.IOException;
import java.io.InterruptedIOException;
import java.nio.file.Path;
import java.time.Duration;
import java.util.List;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.CopyOnWriteArrayList;
import java.util.concurrent.Future;
import java.util.concurrent.TimeoutException;
import java.util.function.Function;
import org.apache.curator.framework.CuratorFramework;
import org.apache.curator.framework.api.ACLProvider;
import org.apache.curator.retry.RetryForever;
import org.apache.zookeeper.ZooDefs;
import org.apache.zookeeper.client.ZKClientConfig;
import org.apache.zookeeper.data.ACL;
import org.assertj.core.api.ThrowableAssert.ThrowingCallable;
import org.junit.jupiter.api.AfterEach;
import org.junit.jupiter.api.BeforeEach;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.io.TempDir;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.MethodSource;
import org.junit.jupiter.params.provider.ValueSource;

/** Tests {@link Locks#using} with each setting of a Curator client that affects the locks. */
class BorrowedClientTest {
  private static final Duration LONG = TestTimeout.AFTER;

  private LocksRig rig;

  @BeforeEach
  void start(@TempDir Path directory) throws Exception {
    rig = new LocksRig(directory);
  }

  @AfterEach
  void stop() {
    rig.close();
  }

  @ParameterizedTest
  @ValueSource(booleans = {false, true})
  void aCompressingClientSharesLocksWithOthers(boolean createsTheRoot) throws Exception {
    CuratorFramework compressing = rig.curator(client -> client.enableCompression());
    if (!createsTheRoot) {
      rig.locks().close();
    }
    try (Locks locks = Locks.using(compressing, "/shop");
        var _ = locks.acquire("x", EX, LONG)) {
      assertBusy(rig.locks());
    }
    // Release 0.4 reads the root without decompressing it.
    assertThat(rig.curator(client -> client).getData().forPath(LocksRig.STORE))
        .asString(UTF_8)
        .isEqualTo("mirrorctl store 1\n");
  }

  @Test
  void aRootThatAnEarlierReleaseCompressedStillOpens() throws Exception {
    CuratorFramework compressing = rig.curator(client -> client.enableCompression());
    compressing
        .create()
        .creatingParentsIfNeeded()
        .forPath(LocksRig.STORE, "mirrorctl store 1\n".getBytes(UTF_8));

    try (Locks locks = Locks.using(compressing, "/shop");
        var _ = locks.acquire("x", EX, LONG)) {
      assertBusy(rig.locks());
    }
  }

  @Test
  void aClientThatDoesNotRestoreWatchesIsNotifiedAfterAReconnection() throws Exception {
    var config = new ZKClientConfig();
    config.setProperty(ZKClientConfig.DISABLE_AUTO_WATCH_RESET, "true");
    TcpProxy proxy = proxy();
    CuratorFramework curator =
        rig.curator(client -> client.connectString(proxy.connectString()).zkClientConfig(config));
    Locks other = rig.locks();
    try (Locks locks = Locks.using(curator, "/shop");
        LockHandle kept = locks.acquire("kept", EX, LONG)) {
      LockHandle held = other.acquire("x", EX, LONG);
      Future<LockHandle> waiter = startWaiting(locks);
      int connections = proxy.connections();
      proxy.cut();
      proxy.restore();
      await().until(() -> proxy.connections() > connections);
      kept.setValue(new byte[1]);

      held.close();
      rig.locks(); // A join needs a response from every instance.

      assertThat(waiter.get().isHeld()).isTrue();
      assertThat(kept.isHeld()).isTrue();
    }
  }

  @Test
  void closingTheClientEndsItsLocksAndWaits() throws Exception {
    CuratorFramework curator = rig.curator(client -> client);
    try (Locks locks = Locks.using(curator, "/shop");
        LockHandle held = locks.acquire("mine", EX, LONG)) {
      Future<LockHandle> waiter = LocksRig.start(() -> locks.acquire("mine", EX, LONG));

      curator.close();

      assertThat(held.whenLost()).succeedsWithin(LONG);
      assertThat(held.isHeld()).isFalse();
      assertRefused(waiter::get);
    }
  }

  @Test
  void aMissingChrootIsRefused() {
    CuratorFramework curator =
        rig.curator(client -> client.connectString(rig.server.connectString() + "/no/jail"));

    assertRefused(() -> Locks.using(curator, "/shop"));
  }

  @Test
  void anAclThatExcludesTheClientItselfIsRefused() {
    ACLProvider readOnly = acls(_ -> ZooDefs.Ids.READ_ACL_UNSAFE);

    assertRefused(() -> Locks.using(rig.curator(client -> client.aclProvider(readOnly)), "/shop"));
  }

  @ParameterizedTest
  @MethodSource(Undeclared.FAILURES)
  void anAclProviderThatFailsDoesNotStrandTheCaller(Throwable failure) {
    for (String failing : List.of("/shop", "/claim-", "/view", "/lockspaces")) {
      List<String> failed = new CopyOnWriteArrayList<>();
      ACLProvider provider =
          acls(path -> {
            if (path.contains(failing)) {
              failed.add(path);
              throw Undeclared.raise(failure);
            }
            return ZooDefs.Ids.OPEN_ACL_UNSAFE;
          });
      CuratorFramework curator = rig.curator(client -> client.aclProvider(provider));

      assertThatThrownBy(() -> Locks.using(curator, "/shop")).isInstanceOf(IOException.class);
      assertThat(failed).isNotEmpty();
    }
  }

  @Test
  void anInterruptEndsTheWaitForAClientThatRetriesForever() throws Exception {
    TcpProxy proxy = proxy();
    proxy.cut();
    CuratorFramework curator =
        rig.curator(client ->
            client.connectString(proxy.connectString()).retryPolicy(new RetryForever(100)));
    var stillInterrupted = new CompletableFuture<Boolean>();
    Thread caller =
        Thread.ofPlatform()
            .start(() -> {
              try (var _ = Locks.using(curator, "/shop")) {
                stillInterrupted.cancel(false);
              } catch (InterruptedIOException _) {
                stillInterrupted.complete(Thread.interrupted());
              } catch (IOException e) {
                stillInterrupted.completeExceptionally(e);
              }
            });
    await().until(() -> caller.getState() != Thread.State.RUNNABLE);

    caller.interrupt();

    assertThat(stillInterrupted.get()).isTrue();
    proxy.restore();
    CuratorFramework observer = rig.curator(client -> client);
    await().until(() -> observer.checkExists().forPath(LocksRig.STORE + "/lockspaces") != null);
    await().until(() -> curator.getZookeeperClient().getZooKeeper().getEphemerals().isEmpty());
  }

  private TcpProxy proxy() {
    return rig.resources.closeLater(new TcpProxy(rig.server.connectString()));
  }

  /** Requests the lock "x", and returns when the request is queued in ZooKeeper. */
  private Future<LockHandle> startWaiting(Locks locks) {
    Store observer = rig.resources.connect(rig.options(LocksRig.STORE));
    Future<LockHandle> waiter = LocksRig.start(() -> locks.acquire("x", EX, LONG));
    await()
        .until(() -> StoredLocks.read(observer).stream().anyMatch(one -> !one.waiting().isEmpty()));
    return waiter;
  }

  private static void assertBusy(Locks locks) {
    assertThatThrownBy(() -> locks.acquire("x", EX, Duration.ZERO))
        .isInstanceOf(TimeoutException.class);
  }

  private static void assertRefused(ThrowingCallable call) {
    assertThatThrownBy(call)
        .satisfies(failure ->
            assertThat(Throwables.getCausalChain(failure))
                .hasAtLeastOneElementOfType(IOException.class)
                .anyMatch(cause ->
                    cause instanceof StoreException refusal
                        && refusal.kind() == Kind.USER_REFUSED));
  }

  private static ACLProvider acls(Function<String, List<ACL>> ofPath) {
    return new ACLProvider() {
      @Override
      public List<ACL> getDefaultAcl() {
        return ZooDefs.Ids.OPEN_ACL_UNSAFE;
      }

      @Override
      public List<ACL> getAclForPath(String path) {
        return ofPath.apply(path);
      }
    };
  }
}
