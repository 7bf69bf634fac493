package io.mirrorctl.node;

import static org.assertj.core.api.Assertions.assertThat;
import static org.assertj.core.api.Assertions.assertThatCode;

import io.mirrorctl.core.array.NewFiles;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.core.format.BitmapKind;
import io.mirrorctl.nbd.NbdUri;
import io.mirrorctl.nbd.client.NbdClientConfig;
import io.mirrorctl.nbd.client.NbdDevice;
import io.mirrorctl.node.daemon.NodeConfig;
import java.io.IOException;
import java.nio.file.Path;
import java.time.Instant;
import java.util.List;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.io.TempDir;

/** Inspects an array whenever its node reads the clock, which it does for each event. */
class ArrayStateAtEventsTest {
  @TempDir private Path directory;
  private MirrorNode node;

  /** The thread that assembles the array, while the assembly is in progress. */
  private volatile Thread assembling;

  private int checkCount;

  private Instant checkAndGetTime() {
    if (Thread.currentThread().equals(assembling) && isVisible()) {
      checkCount++;
      assertThatCode(() -> connect().close()).doesNotThrowAnyException();
    }
    return Instant.now();
  }

  private boolean isVisible() {
    try {
      return node.detail("vol").name().equals("vol");
    } catch (IOException e) {
      return false;
    }
  }

  private NbdDevice connect() throws IOException {
    NbdUri uri = NbdUri.parse("nbd+unix:///vol?socket=" + directory.resolve("nbd"));
    return NbdDevice.connect(uri, NbdClientConfig.DEFAULT, Env.system());
  }

  @Test
  void clientsCanConnectOnceTheArrayIsListedAndItsEventIsPublished() throws Exception {
    List<Path> disks = List.of(directory.resolve("a"), directory.resolve("b"));
    new NewFiles(disks, 8 << 20, 0).make("vol", BitmapKind.INTERNAL, "", 0, Env.system());
    Env real = Env.system();
    var env = new Env(real.ticker(), this::checkAndGetTime, real.random(), real.io(), real.timer());
    node = MirrorNode.start(NodeConfig.of("n1"), env);
    try {
      var _ = node.serveNbd("unix:" + directory.resolve("nbd"));
      assembling = Thread.currentThread();
      var _ = node.assemble("vol", disks.stream().map(Path::toString).toArray(String[]::new));
    } finally {
      assembling = null;
      node.close();
    }
    assertThat(checkCount).isPositive();
  }
}
