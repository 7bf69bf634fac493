package io.mirrorctl.it;

import static io.mirrorctl.it.RawIscsi.GOOD;
import static org.assertj.core.api.Assertions.assertThat;
import static org.assertj.core.api.Assertions.assertThatThrownBy;

import io.mirrorctl.core.env.Env;
import io.mirrorctl.core.simulation.SimDisk;
import io.mirrorctl.iscsi.IscsiConfig;
import io.mirrorctl.iscsi.IscsiServer;
import io.mirrorctl.iscsi.IscsiTargetLookup;
import io.mirrorctl.net.Endpoint;
import io.mirrorctl.scsi.LogicalUnit;
import io.mirrorctl.scsi.LogicalUnitProperties;
import io.mirrorctl.scsi.Nexus;
import io.mirrorctl.scsi.ScsiTarget;
import io.mirrorctl.scsi.TwoHeads;
import io.mirrorctl.scsi.protocol.AccessState;
import io.mirrorctl.scsi.protocol.InitiatorPort;
import io.mirrorctl.scsi.state.LunRecordAccessor;
import io.mirrorctl.scsi.state.NoOpLunStore;
import java.io.IOException;
import java.nio.ByteBuffer;
import java.time.Duration;
import java.util.Arrays;
import java.util.HexFormat;
import java.util.List;
import java.util.Optional;
import java.util.UUID;
import org.junit.jupiter.api.AfterEach;
import org.junit.jupiter.api.BeforeEach;
import org.junit.jupiter.api.Test;

/** Tests libiscsi's initiator against a LUN with two port groups, one of which is not ready. */
class PortGroupsIT {
  private static final String TARGET = "iqn.2026-01.com.example:disks";
  private static final String INITIATOR = "iqn.2026-01.com.example:host";

  private static final String READY = "00 00000000 00";
  private static final String REPORT = "a3 0a 00000000 000000ff 00 00";

  private final TwoHeads heads = new TwoHeads(AccessState.STANDBY);
  private final SimDisk disk = new SimDisk("lun", 1 << 20);
  private IscsiServer first;
  private IscsiServer second;

  private record OneTarget(ScsiTarget target, int group) implements IscsiTargetLookup {
    @Override
    public List<Offer> offersFor(String initiator) {
      return List.of(new Offer(TARGET, group, List.of(), Optional.empty()));
    }

    @Override
    public Nexus connect(String name, InitiatorPort initiator, int by, Runnable end) {
      return target.connect(initiator, by);
    }
  }

  @BeforeEach
  void serve() throws IOException {
    Env env = Env.system();
    var target = new ScsiTarget(TARGET);
    var shape = new LogicalUnitProperties(new UUID(1, 2), "lun", 512, 4096, false, false, false);
    var state = LunRecordAccessor.open(new NoOpLunStore(), 1, env);
    target.map(0, new LogicalUnit(disk, shape, state, heads, env));
    first = serve(target, 1, env);
    second = serve(target, 2, env);
  }

  private static IscsiServer serve(ScsiTarget target, int group, Env env) throws IOException {
    return IscsiServer.start(
        IscsiConfig.on(new Endpoint.Tcp("127.0.0.1", 0)),
        new OneTarget(target, group),
        _ -> {},
        env);
  }

  @AfterEach
  void close() throws IOException {
    first.close();
    second.close();
  }

  private static LibiscsiSession login(IscsiServer server, int isid) throws IOException {
    String portal = server.addresses().getFirst().toString();
    return LibiscsiSession.login(portal, TARGET, INITIATOR, isid, Duration.ofSeconds(30));
  }

  /** Returns the outcome of a command that transfers no data, after any pending unit attentions. */
  private static String outcome(LibiscsiSession session, String cdb) throws IOException {
    LibiscsiSession.Response answer;
    do {
      answer = session.command(0, cdb, new byte[0], 0);
    } while (answer.sense().startsWith("6/"));
    return answer.status() == RawIscsi.CHECK_CONDITION ? answer.sense() : "" + answer.status();
  }

  private static String report(LibiscsiSession session) throws IOException {
    ByteBuffer report = session.command(0, REPORT, new byte[0], 255).data();
    byte[] bytes = new byte[report.remaining()];
    report.get(bytes);
    return HexFormat.of().formatHex(bytes);
  }

  @Test
  void aPathThatIsNotReadyReportsWhyAndCanBeMadeReady() throws IOException {
    try (LibiscsiSession one = login(first, 1);
        LibiscsiSession other = login(second, 2)) {
      assertThat(outcome(one, READY)).isEqualTo("0");
      assertThat(outcome(other, READY)).isEqualTo("2/040b");
      assertThat(other.command(0, "28 00 00000000 00 0001 00", new byte[0], 512).sense())
          .isEqualTo("2/040b");
      assertThat(other.command(0, "2a 00 00000000 00 0001 00", new byte[512], 0).sense())
          .isEqualTo("2/040b");
      assertThat(report(one))
          .isEqualTo("00000018" + "008f00010000000100000001" + "028f00020000000100000002")
          .isEqualTo(report(other));

      byte[] secondOptimized = {0, 0, 0, 0, 0, 0, 0, 2};
      assertThat(other.command(0, "a4 0a 00000000 00000008 00 00", secondOptimized, 0).status())
          .isEqualTo(GOOD);
      assertThat(outcome(other, READY)).isEqualTo("0");
      assertThat(one.command(0, READY, new byte[0], 0).sense()).isEqualTo("6/2a06");
      assertThat(outcome(one, READY)).isEqualTo("2/040b");

      heads.force(1, AccessState.UNAVAILABLE);
      assertThat(outcome(one, READY)).isEqualTo("2/040c");
      assertThat(outcome(one, "12 00 00 0000 00")).isEqualTo("0");
    }
  }

  @Test
  void aLostSessionIsReported() throws IOException {
    try (LibiscsiSession one = login(first, 1)) {
      assertThat(outcome(one, READY)).isEqualTo("0");
      first.close();
      assertThatThrownBy(() -> outcome(one, READY)).isInstanceOf(IOException.class);
      assertThatThrownBy(() -> login(first, 1)).isInstanceOf(IOException.class);
    }
  }

  @Test
  void multipathFollowsTheMaster() throws IOException {
    List<String> portals =
        List.of(second.addresses().getFirst().toString(), first.addresses().getFirst().toString());
    try (MultipathDisk both = MultipathDisk.connect(portals, TARGET, INITIATOR, 1);
        LibiscsiSession chooser = login(second, 9)) {
      byte[] data = new byte[4096];
      Arrays.fill(data, (byte) 7);
      assertThat(both.write(8192, data, true)).isEqualTo(GOOD);
      assertThat(both.pathSwitches()).isZero();

      assertThat(outcome(chooser, READY)).isEqualTo("2/040b");
      byte[] secondOptimized = {0, 0, 0, 0, 0, 0, 0, 2};
      assertThat(chooser.command(0, "a4 0a 00000000 00000008 00 00", secondOptimized, 0).status())
          .isEqualTo(GOOD);
      byte[] found = new byte[4096];
      assertThat(both.read(8192, found)).isEqualTo(GOOD);
      assertThat(found).isEqualTo(data);
      assertThat(both.pathSwitches()).isOne();
    }
  }
}
