package io.mirrorctl.node.targets;

import io.mirrorctl.core.env.Env;
import io.mirrorctl.iscsi.IscsiTargetLookup;
import io.mirrorctl.net.Endpoint;
import io.mirrorctl.node.targets.NodeTargetManager.LoginListener;
import io.mirrorctl.scsi.Nexus;
import io.mirrorctl.scsi.protocol.InitiatorPort;
import java.io.IOException;
import java.nio.file.Path;
import java.util.ArrayList;
import java.util.List;
import java.util.UUID;
import org.junit.jupiter.api.io.TempDir;

/**
 * The base class for tests of a standalone node. It provides the node's arrays and directory, and
 * collects its reports.
 */
abstract class SingleNodeFixture {

  static final String DISKS = "iqn.2026-01.com.example:disks";
  static final String HOST = "iqn.2026-01.com.example:host";
  static final UUID ARRAY = new UUID(1, 2);

  @TempDir Path directory;

  final FakeArrays arrays = new FakeArrays();

  final RecordingLoginReport reports = new RecordingLoginReport();

  static final class RecordingLoginReport implements LoginListener {
    final List<String> all = new ArrayList<>();

    @Override
    public void onLoginRefused(String initiator, String message) {
      all.add("refused " + initiator + " " + message);
    }

    @Override
    public void onSessionLost(String initiator, String message) {
      all.add("lost " + initiator + " " + message);
    }
  }

  NodeTargetManager open() throws IOException {
    var targets =
        new NodeTargetManager("n1", directory.resolve("targets"), arrays, reports, Env.system());
    try {
      targets.load();
    } catch (IOException e) {
      targets.close();
      throw e;
    }
    targets.advertiseAt(List.of(new Endpoint.Tcp("10.0.0.7", 3260)));
    return targets;
  }

  static TargetChangeRequest.Map map() {
    return map("vol");
  }

  static TargetChangeRequest.Map map(String array) {
    return new TargetChangeRequest.Map(DISKS, array);
  }

  static TargetChangeRequest.Allow allow(String initiator) {
    return new TargetChangeRequest.Allow(DISKS, initiator);
  }

  static Nexus connect(NodeTargetManager targets, String initiator, Runnable end)
      throws IscsiTargetLookup.UnavailableException {
    return targets.logins().connect(DISKS, new InitiatorPort(initiator, 1), 1, end);
  }

  static int numberOf(NodeTargetManager targets) {
    return targets.registry().localRecord(DISKS).orElseThrow().luns().stream()
        .filter(lun -> lun.array().equals("vol"))
        .mapToInt(TargetRecord.Lun::number)
        .findFirst()
        .orElseThrow();
  }
}
