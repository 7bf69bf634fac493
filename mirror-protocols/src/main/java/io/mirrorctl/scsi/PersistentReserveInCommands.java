package io.mirrorctl.scsi;

import io.mirrorctl.scsi.protocol.AccessState;
import io.mirrorctl.scsi.protocol.ScsiResult;
import io.mirrorctl.scsi.state.Registrant;
import io.mirrorctl.scsi.state.Reservations;
import io.mirrorctl.scsi.state.Reservations.Held;
import java.nio.ByteBuffer;
import java.util.List;
import java.util.function.Function;

/**
 * The PERSISTENT RESERVE IN command, which reports the unit's registered initiators and the
 * reservation holder.
 */
final class PersistentReserveInCommands {
  static final List<ScsiCommandDefinition> COMMANDS =
      List.of(
          row("READ KEYS", 0, PersistentReserveInCommands::keys),
          row("READ RESERVATION", 1, PersistentReserveInCommands::reservation),
          row("REPORT CAPABILITIES", 2, reservations -> capabilities()),
          row("READ FULL STATUS", 3, PersistentReserveInCommands::fullStatus));

  /** The size of the header, which holds the generation and the additional length. */
  private static final int HEADER = 8;

  private static final int RESERVATION_BYTES = 16;

  /** The size of a full status descriptor, up to the initiator's TransportID. */
  private static final int STATUS_BYTES = 24;

  private static final int IS_HOLDER = 0x01;

  /** The TransportID format: iSCSI, with the session ID in the name. */
  private static final int TRANSPORT = 0x45;

  private PersistentReserveInCommands() {}

  private static ScsiCommandDefinition row(
      String name, int action, Function<Reservations, ByteBuffer> answer) {
    return ScsiCommandDefinition.of(
            "PERSISTENT RESERVE IN, " + name,
            "5e/%02x 0000000000 ffff 00".formatted(action),
            CommandAccessType.NONE,
            task ->
                ScsiResult.of(
                    answer.apply(task.unit().state().record().reservations()), task.cdb().u16(7)))
        .acceptedIn(AccessState.STANDBY);
  }

  private static ByteBuffer answer(Reservations reservations, int bytes) {
    return ByteBuffer.allocate(HEADER + bytes).putInt(reservations.generation()).putInt(bytes);
  }

  private static ByteBuffer keys(Reservations reservations) {
    ByteBuffer data = answer(reservations, Long.BYTES * reservations.keys().size());
    reservations.keys().values().forEach(data::putLong);
    return data.flip();
  }

  private static ByteBuffer reservation(Reservations reservations) {
    if (reservations.held().isEmpty()) {
      return answer(reservations, 0).flip();
    }
    Held held = reservations.held().get();
    long key = held.holder().map(reservations.keys()::get).orElse(0L);
    return answer(reservations, RESERVATION_BYTES)
        .putLong(key)
        .put(HEADER + 13, (byte) held.type().code())
        .clear();
  }

  private static ByteBuffer capabilities() {
    return ByteBuffer.allocate(8)
        .putShort((short) 8)
        .put((byte) 0x05) // ATP_C and PTPL_C: all target ports; persistence through power loss.
        .put((byte) 0x81) // TMV and PTPL_A: the type mask is valid; persistence is active.
        .putShort((short) 0xea01) // All six reservation types.
        .clear();
  }

  private static ByteBuffer fullStatus(Reservations reservations) {
    int bytes =
        reservations.keys().keySet().stream()
            .mapToInt(one -> STATUS_BYTES + transportId(one).length)
            .sum();
    ByteBuffer data = answer(reservations, bytes);
    reservations
        .keys()
        .forEach((one, key) -> {
          int at = data.position();
          byte[] id = transportId(one);
          data.putLong(at, key);
          if (reservations.isHolder(one)) {
            int type = reservations.held().orElseThrow().type().code();
            data.put(at + 12, (byte) IS_HOLDER).put(at + 13, (byte) type);
          }
          data.putShort(at + 18, (short) one.port().group()).putInt(at + 20, id.length);
          data.position(at + STATUS_BYTES).put(id);
        });
    return data.flip();
  }

  private static byte[] transportId(Registrant one) {
    byte[] name = VitalProductDataPages.paddedName(one.initiator().toString());
    return ByteBuffer.allocate(4 + name.length)
        .put((byte) TRANSPORT)
        .put((byte) 0)
        .putShort((short) name.length)
        .put(name)
        .array();
  }
}
