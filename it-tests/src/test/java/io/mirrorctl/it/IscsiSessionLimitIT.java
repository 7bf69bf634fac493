package io.mirrorctl.it;

import static org.assertj.core.api.Assertions.assertThat;

import com.google.common.io.Closer;
import io.mirrorctl.core.format.BitmapKind;
import io.mirrorctl.iscsi.PlainInitiator;
import io.mirrorctl.net.Endpoint;
import io.mirrorctl.node.daemon.NodeRequest;
import io.mirrorctl.node.targets.TargetChangeRequest;
import io.mirrorctl.node.targets.TestInitiators;
import java.nio.file.Path;
import java.util.List;
import org.junit.jupiter.api.Tag;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.io.TempDir;

@Tag("slow")
class IscsiSessionLimitIT {
  private static final String TARGET = PlainInitiator.TARGET;

  @Test
  void aNodeAcceptsTheConfiguredNumberOfSessions(@TempDir Path directory) throws Exception {
    List<Path> members =
        TestArrayCreator.create(directory, 8 << 20, 2, BitmapKind.INTERNAL, 1 << 20);
    try (ServedArray array =
            ServedArray.start(
                directory, members, "--iscsi", "127.0.0.1:0", "--iscsi-sessions", "70");
        Closer sessions = Closer.create()) {
      array.ask(new NodeRequest.ChangeTarget(new TargetChangeRequest.Create(TARGET)));
      array.ask(
          new NodeRequest.ChangeTarget(new TargetChangeRequest.Map(TARGET, ServedArray.NAME)));
      array.ask(new NodeRequest.ChangeTarget(TestInitiators.allowAny(TARGET)));
      Endpoint portal = Endpoint.parse(array.node().ready().fields().get("iscsi"));

      for (int isid = 1; isid <= 70; isid++) {
        sessions.register(PlainInitiator.login(portal, isid)).testReady();
      }

      assertThat(PlainInitiator.loginStatus(portal, 71)).as("out of resources").isEqualTo(0x0302);
    }
  }
}
