package io.mirrorctl.it;

import static org.assertj.core.api.Assertions.assertThat;

import io.mirrorctl.node.daemon.NodeRequest;
import io.mirrorctl.node.targets.TargetChangeRequest;
import io.mirrorctl.node.targets.TestInitiators;
import java.io.IOException;
import java.nio.ByteBuffer;
import java.util.List;

/**
 * Two initiators that hold a persistent reservation, which prevents all others from writing. One
 * sends the data of a write with the command, and the other waits until the target requests the
 * data.
 */
final class IscsiClients implements CrashClients {
  private static final String TARGET = "iqn.2026-01.com.example:disks";
  private static final String HOLDER = "iqn.2026-01.com.example:holder";
  private static final String REGISTERED = "iqn.2026-01.com.example:registered";
  private static final String UNREGISTERED = "iqn.2026-01.com.example:stranger";

  private static final int REGISTER = 0;
  private static final int RESERVE = 1;
  private static final int WRITE_EXCLUSIVE_REGISTRANTS_ONLY = 5;
  private static final long HOLDERS_KEY = 0x1122334455667788L;
  private static final long OTHER_KEY = 2;

  private boolean reserved;

  @Override
  public List<RawDisk> connect(ServedArray array) throws IOException {
    return List.of(login(array, HOLDER), login(array, REGISTERED));
  }

  private static RawIscsi login(ServedArray array, String initiator) throws IOException {
    String portal = array.node().ready().fields().get("iscsi");
    return RawIscsi.login(portal, TARGET, initiator, 7, initiator.equals(REGISTERED));
  }

  @Override
  public void onNodeStarted(ServedArray array) throws IOException, InterruptedException {
    if (!reserved) {
      createTarget(array);
      reserve(array);
      reserved = true;
    }
    assertReservationHeld(array);
  }

  private static void createTarget(ServedArray array) throws IOException, InterruptedException {
    change(array, new TargetChangeRequest.Create(TARGET));
    change(array, new TargetChangeRequest.Map(TARGET, ServedArray.NAME));
    change(array, TestInitiators.allowAny(TARGET));
  }

  private static void change(ServedArray array, TargetChangeRequest change)
      throws IOException, InterruptedException {
    array.ask(new NodeRequest.ChangeTarget(change));
  }

  private static void reserve(ServedArray array) throws IOException {
    try (RawIscsi holder = login(array, HOLDER);
        RawIscsi registered = login(array, REGISTERED)) {
      reservation(holder, REGISTER, 0, HOLDERS_KEY);
      reservation(registered, REGISTER, 0, OTHER_KEY);
      reservation(holder, RESERVE, HOLDERS_KEY, 0);
    }
  }

  private static void reservation(RawIscsi session, int action, long key, long newKey)
      throws IOException {
    ByteBuffer cdb =
        RawIscsi.cdb(10)
            .put(0, (byte) 0x5f)
            .put(1, (byte) action)
            .put(2, (byte) (action == RESERVE ? WRITE_EXCLUSIVE_REGISTRANTS_ONLY : 0))
            .putInt(5, 24);
    byte[] keys = ByteBuffer.allocate(24).putLong(key).putLong(newKey).array();
    assertThat(session.command(cdb, keys, 0).status()).isEqualTo(RawIscsi.GOOD);
  }

  private static void assertReservationHeld(ServedArray array) throws IOException {
    try (RawIscsi holder = login(array, HOLDER);
        RawIscsi registered = login(array, REGISTERED);
        RawIscsi stranger = login(array, UNREGISTERED)) {
      ByteBuffer cdb =
          RawIscsi.cdb(10).put(0, (byte) 0x5e).put(1, (byte) 1).putShort(7, (short) 24);
      ByteBuffer reservation = holder.command(cdb, new byte[0], 24).data();
      assertThat(reservation.getLong(8)).as("key of the holder").isEqualTo(HOLDERS_KEY);
      assertThat(reservation.get(21)).as("type").isEqualTo((byte) WRITE_EXCLUSIVE_REGISTRANTS_ONLY);

      byte[] block = new byte[WriteLedger.BLOCK];
      assertThat(stranger.read(0, block)).isEqualTo(RawIscsi.GOOD);
      assertThat(stranger.write(0, new byte[WriteLedger.BLOCK], false))
          .as("a write of an initiator that is not registered")
          .isEqualTo(RawIscsi.RESERVATION_CONFLICT);
      assertThat(holder.write(0, block, false)).as("the holder's write").isEqualTo(RawIscsi.GOOD);
      assertThat(registered.write(0, block, false))
          .as("a write of the other initiator that is registered")
          .isEqualTo(RawIscsi.GOOD);
    }
  }
}
