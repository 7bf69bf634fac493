package io.mirrorctl.node;

import static org.assertj.core.api.Assertions.assertThatThrownBy;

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
import java.nio.file.Path;
import java.util.List;
import java.util.Optional;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.io.TempDir;

/** Tests a node whose disks become available after it has started. */
class LateDisksTest {
  private static final String TARGET = PlainInitiator.TARGET;

  @TempDir private Path directory;

  /** Initiators treat a disk that is not ready as broken. */
  @Test
  void initiatorsWaitForTheArrayOfTheirLun() throws Exception {
    List<Path> disks = List.of(directory.resolve("a"), directory.resolve("b"));
    new NewFiles(disks, 8 << 20, 64 << 10).make("vol", BitmapKind.INTERNAL, "", 0, Env.system());
    var array = NodeRequest.Assemble.of("vol", disks.stream().map(Path::toString).toList());
    NodeConfig withoutArray =
        NodeConfig.of("n1")
            .withTargets(
                new TargetConfig(
                    List.of(new Endpoint.Tcp("127.0.0.1", 0)),
                    Optional.of(directory.resolve("targets")),
                    List.of()));
    try (NodeDaemon node = NodeDaemon.start(withoutArray.withArrays(array), Env.system())) {
      for (TargetChangeRequest change :
          List.of(
              new TargetChangeRequest.Create(TARGET, Optional.empty()),
              new TargetChangeRequest.Map(TARGET, "vol"),
              TestInitiators.allowAny(TARGET))) {
        var _ = node.execute(new NodeRequest.ChangeTarget(change));
      }
    }

    try (NodeDaemon node = NodeDaemon.start(withoutArray, Env.system());
        PlainInitiator initiator = PlainInitiator.login(node.iscsiAddresses().getFirst())) {
      assertThatThrownBy(() -> initiator.write(0, 1)).hasMessage("status 8");
      var _ = node.execute(array);
      // The unit attention reports the new size.
      assertThatThrownBy(() -> initiator.write(0, 1)).hasMessage("status 2, sense 6/2a09");
      initiator.write(0, 1);
    }
  }
}
