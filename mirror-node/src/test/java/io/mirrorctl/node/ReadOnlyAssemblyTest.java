package io.mirrorctl.node;

import static org.assertj.core.api.Assertions.assertThat;
import static org.assertj.core.api.Assertions.assertThatThrownBy;
import static org.awaitility.Awaitility.await;

import io.mirrorctl.core.TestTimeout;
import io.mirrorctl.core.array.NewFiles;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.core.format.BitmapKind;
import io.mirrorctl.iscsi.PlainInitiator;
import io.mirrorctl.net.Endpoint;
import io.mirrorctl.node.daemon.NodeConfig;
import io.mirrorctl.node.daemon.NodeRequest;
import io.mirrorctl.node.daemon.TargetConfig;
import io.mirrorctl.node.daemon.process.NodeDaemon;
import io.mirrorctl.node.targets.TargetChangeRequest;
import io.mirrorctl.node.targets.TestInitiators;
import java.io.IOException;
import java.nio.file.Path;
import java.util.List;
import java.util.Optional;
import java.util.OptionalInt;
import java.util.OptionalLong;
import org.junit.jupiter.api.AfterEach;
import org.junit.jupiter.api.BeforeEach;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.io.TempDir;

/** Tests an array that is in use and is also assembled with --readonly under another name. */
class ReadOnlyAssemblyTest {
  private static final String TARGET = PlainInitiator.TARGET;

  @TempDir private Path directory;
  private List<String> disks;
  private NodeDaemon node;

  @BeforeEach
  void start() throws Exception {
    List<Path> files = List.of(directory.resolve("a"), directory.resolve("b"));
    new NewFiles(files, 8 << 20, 64 << 10).make("vol", BitmapKind.INTERNAL, "", 0, Env.system());
    disks = files.stream().map(Path::toString).toList();
    node =
        NodeDaemon.start(
            NodeConfig.of("n1")
                .withTargets(
                    new TargetConfig(
                        List.of(new Endpoint.Tcp("127.0.0.1", 0)),
                        Optional.of(directory.resolve("targets")),
                        List.of())),
            Env.system());
    assemble("vol", false);
    assemble("look", true);
  }

  @AfterEach
  void stop() throws IOException {
    node.close();
  }

  private void assemble(String name, boolean readOnly) throws IOException {
    var _ = node.execute(NodeRequest.Assemble.of(name, disks).withReadOnly(readOnly));
  }

  private PlainInitiator login() throws IOException {
    return PlainInitiator.loginWithRetries(node.iscsiAddresses().getFirst());
  }

  private boolean tryStop(String name) {
    try {
      var _ = node.execute(new NodeRequest.Stop(name));
      return true;
    } catch (IOException e) {
      assertThat(e).hasMessageContaining("may be using it");
      return false;
    }
  }

  @Test
  void initiatorsNeverReadStaleDataFromAReadOnlyAssembly() throws Exception {
    for (TargetChangeRequest change :
        List.of(
            new TargetChangeRequest.Create(TARGET, Optional.empty()),
            new TargetChangeRequest.Map(TARGET, "vol"),
            TestInitiators.allowAny(TARGET))) {
      var _ = node.execute(new NodeRequest.ChangeTarget(change));
    }
    try (PlainInitiator initiator = login()) {
      initiator.write(0, 1);
      var _ = node.execute(new NodeRequest.Fail("vol", disks.getFirst()));
      initiator.write(0, 2);
      assertThat(tryStop("vol")).isFalse();
    }
    // This holds once the node notices that the array is gone.
    await().atMost(TestTimeout.AFTER).until(() -> tryStop("vol"));

    try (PlainInitiator initiator = login()) {
      assertThatThrownBy(() -> initiator.read(0)).hasMessageContaining("status 2");
      assertThat(tryStop("look")).isTrue();
      assemble("vol", false);
      assertThat(initiator.read(0)).isEqualTo(2);
    }
  }

  @Test
  void aBitmapChangeIsRejectedWhileTheArrayIsAlsoAssembledReadOnly() throws Exception {
    var change =
        new NodeRequest.ChangeBitmap(
            "vol", BitmapKind.NONE, OptionalLong.empty(), OptionalInt.empty(), false);
    assertThatThrownBy(() -> node.execute(change))
        .hasMessageContaining("also assembled under the name look; stop it under that name first");
    assertThat(node.execute(new NodeRequest.Detail("vol")).bitmap().kind()).isEqualTo("internal");

    assertThat(tryStop("look")).isTrue();
    var _ = node.execute(change);
  }
}
