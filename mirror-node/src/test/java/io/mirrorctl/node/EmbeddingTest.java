package io.mirrorctl.node;

import static org.assertj.core.api.Assertions.assertThat;
import static org.assertj.core.api.Assertions.assertThatThrownBy;
import static org.awaitility.Awaitility.await;

import com.google.common.collect.Maps;
import io.mirrorctl.core.LocalMirror;
import io.mirrorctl.core.Undeclared;
import io.mirrorctl.core.array.NewArray;
import io.mirrorctl.core.block.DeviceChannel;
import io.mirrorctl.dlm.Locks;
import io.mirrorctl.dlm.lock.LockMode;
import io.mirrorctl.dlm.zookeeper.EmbeddedZooKeeper;
import io.mirrorctl.node.cluster.ClusterConfig;
import java.io.IOException;
import java.io.InterruptedIOException;
import java.nio.ByteBuffer;
import java.nio.file.Files;
import java.nio.file.Path;
import java.time.Duration;
import java.util.List;
import java.util.Map;
import java.util.Set;
import java.util.concurrent.atomic.AtomicInteger;
import org.junit.jupiter.api.Tag;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.io.TempDir;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.MethodSource;

/** Tests the promises that docs/java.md makes to an application that embeds the libraries. */
class EmbeddingTest {
  @TempDir Path directory;

  private static NewArray array(Path directory) {
    return NewArray.of("vol", directory + "/a", directory + "/b").withSizeBytes(1 << 20);
  }

  @Test
  void anInterruptedCreationLeavesNoFiles() {
    Thread.currentThread().interrupt();

    assertThatThrownBy(() -> LocalMirror.open(array(directory)))
        .isInstanceOf(InterruptedIOException.class);

    assertThat(Thread.interrupted()).isTrue();
    assertThat(directory).isEmptyDirectory();
  }

  @Test
  void anInterruptedThreadClosesAChannelAndItsMirror() throws IOException {
    try (LocalMirror mirror = LocalMirror.open(array(directory));
        DeviceChannel channel = mirror.channel()) {
      channel.write(ByteBuffer.allocate(Long.BYTES));
      Thread.currentThread().interrupt();
    } finally {
      assertThat(Thread.interrupted()).isTrue();
    }

    try (LocalMirror mirror = LocalMirror.open(array(directory))) {
      assertThat(mirror.array().status().degraded()).isFalse();
      assertThat(mirror.array().status().dirtyChunks()).isZero();
    }
  }

  @Tag("slow")
  @ParameterizedTest
  @MethodSource(Undeclared.FAILURES)
  void aListenerThatFailsDoesNotAbortAChangeOfTheArray(Throwable failure) throws IOException {
    var calls = new AtomicInteger();
    try (LocalMirror mirror = LocalMirror.open(array(directory))) {
      mirror
          .array()
          .listen(_ -> {
            calls.incrementAndGet();
            throw Undeclared.raise(failure);
          });

      mirror.add(Files.write(directory.resolve("spare"), new byte[16 << 20]));

      assertThat(mirror.array().status().members()).hasSize(3);
      assertThat(calls).hasPositiveValue();
    }
  }

  @ParameterizedTest
  @MethodSource(Undeclared.FAILURES)
  void aListenerThatFailsOrInterruptsItselfReceivesLaterEvents(Throwable failure)
      throws IOException {
    LocalMirror.open(array(directory)).close();
    var calls = new AtomicInteger();
    try (MirrorNode node = MirrorNode.local("n1")) {
      node.onEvent(_ -> {
        calls.incrementAndGet();
        Thread.currentThread().interrupt();
        throw Undeclared.raise(failure);
      });
      node.assemble("vol", directory + "/a", directory + "/b");
      await().until(() -> calls.get() > 0);
      int before = calls.get();

      node.stop("vol");

      await().until(() -> calls.get() > before);
    }
  }

  @Tag("slow")
  @Test
  void theLibrariesLeaveTheProcessAsItWas() throws Exception {
    Path output = directory.resolve("output");
    Process child =
        new ProcessBuilder(
                Path.of(System.getProperty("java.home"), "bin", "java").toString(),
                "-XX:TieredStopAtLevel=1",
                "--enable-native-access=ALL-UNNAMED",
                "--add-opens=java.base/java.lang=ALL-UNNAMED",
                "-cp",
                System.getProperty("java.class.path"),
                Application.class.getName(),
                directory.toString())
            .redirectErrorStream(true)
            .redirectOutput(output.toFile())
            .start();
    try {
      assertThat(child.waitFor()).as(Files.readString(output)).isZero();
    } finally {
      child.destroyForcibly();
    }
  }

  /** Uses each entry point. A failed assertion makes the process exit with status 1. */
  public static final class Application {
    /** ZooKeeper's client sets the first property, and the JDK sets the second. */
    private static final Set<String> NOT_OURS =
        Set.of("jdk.tls.rejectClientInitiatedRenegotiation", "user.timezone");

    private Application() {}

    public static void main(String[] arguments) throws Exception {
      Thread.UncaughtExceptionHandler handler =
          (_, failure) -> {
            failure.printStackTrace();
            Runtime.getRuntime().halt(1);
          };
      Thread.setDefaultUncaughtExceptionHandler(handler);
      Thread.currentThread().setUncaughtExceptionHandler(handler);
      Map<Object, Object> properties = Map.copyOf(System.getProperties());
      Path directory = Path.of(arguments[0]);

      LocalMirror.open(array(directory)).close();
      try (var server =
              EmbeddedZooKeeper.start(EmbeddedZooKeeper.Options.in(directory.resolve("z")));
          var node =
              MirrorNode.join(
                  ClusterConfig.of("c", "n1", server.connectString()).withoutFencing());
          var locks = Locks.connect(server.connectString(), "/shop");
          var _ = locks.acquire("x", LockMode.EX, Duration.ofDays(1))) {
        node.assemble("vol", directory + "/a", directory + "/b");
        node.serveNbd("unix:" + directory.resolve("nbd"));

        assertThat(Thread.getAllStackTraces().keySet())
            .filteredOn(thread -> !thread.isDaemon() && !thread.getName().equals("zookeeper-close"))
            .containsExactly(Thread.currentThread());
        Thread.currentThread().interrupt();
      }

      assertThat(Thread.interrupted()).isTrue();
      assertThat(Thread.getDefaultUncaughtExceptionHandler()).isSameAs(handler);
      assertThat(Maps.filterKeys(System.getProperties(), key -> !NOT_OURS.contains(key)))
          .isEqualTo(Maps.filterKeys(properties, key -> !NOT_OURS.contains(key)));
      assertThat(shutdownHooks()).isSubsetOf("Logging-Cleaner"); // That hook belongs to the JDK.
    }

    private static List<String> shutdownHooks() throws ReflectiveOperationException {
      var hooks = Class.forName("java.lang.ApplicationShutdownHooks").getDeclaredField("hooks");
      hooks.setAccessible(true);
      return ((Map<?, ?>) hooks.get(null))
          .keySet().stream().map(hook -> ((Thread) hook).getName()).toList();
    }
  }
}
