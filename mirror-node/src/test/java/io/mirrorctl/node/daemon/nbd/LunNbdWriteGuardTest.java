package io.mirrorctl.node.daemon.nbd;

import static org.assertj.core.api.Assertions.assertThat;
import static org.assertj.core.api.Assertions.assertThatThrownBy;
import static org.awaitility.Awaitility.await;

import io.mirrorctl.core.env.Env;
import io.mirrorctl.core.simulation.SimDisk;
import io.mirrorctl.nbd.ExclusiveClientAttachLock;
import io.mirrorctl.nbd.NbdUri;
import io.mirrorctl.nbd.client.NbdClientConfig;
import io.mirrorctl.nbd.client.NbdDevice;
import io.mirrorctl.nbd.server.NbdExports;
import io.mirrorctl.nbd.server.NbdServer;
import io.mirrorctl.nbd.server.NbdServerConfig;
import io.mirrorctl.net.Endpoint;
import java.io.IOException;
import java.nio.file.Path;
import java.util.Optional;
import java.util.UUID;
import org.junit.jupiter.api.AfterEach;
import org.junit.jupiter.api.BeforeEach;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.io.TempDir;

class LunNbdWriteGuardTest {
  private static final UUID VOL = new UUID(1, 1);

  @TempDir private Path directory;
  private final NbdExports exports = new NbdExports();
  private final LunNbdWriteGuard claims = new LunNbdWriteGuard(exports);
  private NbdServer server;

  @BeforeEach
  void start() throws IOException {
    server = NbdServer.start(NbdServerConfig.on(new Endpoint.Unix(socket())), exports);
    export("vol");
  }

  @AfterEach
  void stop() throws IOException {
    server.close();
  }

  private void export(String name) {
    claims.export(
        VOL,
        name,
        new SimDisk("disk", 1 << 20),
        ExclusiveClientAttachLock.ofThisProcess(),
        Optional.empty());
  }

  private Path socket() {
    return directory.resolve("nbd");
  }

  private NbdDevice connect() throws IOException {
    return NbdDevice.connect(uri(), NbdClientConfig.DEFAULT, Env.system());
  }

  private NbdUri uri() {
    return NbdUri.parse("nbd+unix:///vol?socket=" + socket());
  }

  private void assertOnlyRead() {
    assertThatThrownBy(this::connect).hasMessageContaining("the export is read-only");
  }

  @Test
  void checkingWhetherAnArrayIsReservedForInitiatorsBlocksNoClient() throws IOException {
    claims.claim(VOL);
    assertThat(claims.isExclusive(VOL)).isTrue();
    assertOnlyRead();

    claims.release(VOL);
    assertThat(claims.isExclusive(VOL)).isFalse();
    connect().close();
  }

  @Test
  void anArrayIsKeptOnceItsLastWriterHasGone() throws IOException {
    try (NbdDevice _ = connect()) {
      assertThatThrownBy(() -> claims.claim(VOL)).hasMessageContaining("vol is writable by");
      assertThat(claims.claimElsewhere(VOL)).hasSize(1);
      assertThat(claims.isExclusive(VOL)).isFalse();
    }
    await().until(() -> claims.isExclusive(VOL));
  }

  @Test
  void anAttachedArrayIsToBeDetachedFirst() throws IOException {
    var host = new ExclusiveClientAttachLock.Client(new UUID(1, 1), "h1");
    NbdDevice device = NbdDevice.attach(uri(), NbdClientConfig.DEFAULT, host, false, Env.system());
    assertThatThrownBy(() -> claims.claim(VOL))
        .hasMessageContaining("host h1 has attached it: run mirrorctl detach vol there");
    device.detach();
    claims.claim(VOL);
  }

  @Test
  void anArrayThatComesBackAsALunCanOnlyBeRead() throws Exception {
    claims.claim(VOL);
    assertThat(exports.remove("vol")).isTrue();
    export("vol");
    assertOnlyRead();
  }

  @Test
  void writersKeepAnArrayFromInitiatorsEvenIfItIsOpenUnderAnotherName() throws Exception {
    export("look");
    try (NbdDevice _ = connect()) {
      assertThatThrownBy(() -> claims.claim(VOL)).hasMessageContaining("vol is writable by");
      assertThat(exports.remove("look")).isTrue();
      assertThatThrownBy(() -> claims.claim(VOL)).hasMessageContaining("vol is writable by");
      assertThat(claims.claimElsewhere(VOL)).hasSize(1);
      assertThat(claims.isExclusive(VOL)).isFalse();
    }
    await().until(() -> claims.isExclusive(VOL));

    claims.release(VOL);
    connect().close();
  }
}
