package io.mirrorctl.scsi;

import static java.util.Objects.requireNonNull;

import com.google.common.collect.ImmutableSortedMap;
import io.mirrorctl.scsi.protocol.CheckCondition;
import io.mirrorctl.scsi.protocol.Sense;
import io.mirrorctl.scsi.state.ModePageSettings;
import java.nio.ByteBuffer;
import java.util.Arrays;
import java.util.Collection;
import java.util.List;

/** The mode pages of a unit. The pages are encoded from the settings that initiators can change. */
final class ModePages {
  private static final int CONTROL = 0x0a;
  private static final int ALL = 0x3f;

  private static final int SAVEABLE = 0x80;
  private static final int HAS_SUBPAGE = 0x40;

  /**
   * The byte offsets and bit masks of the D_SENSE (descriptor sense format) and SWP (software write
   * protect) bits in the control page.
   */
  private static final int D_SENSE_OFFSET = 2;

  private static final int DESCRIPTOR_SENSE = 0x04;
  private static final int SWP_OFFSET = 4;
  private static final int SOFTWARE_WRITE_PROTECT = 0x08;

  /**
   * The mode pages, keyed by page code. The control page contains the values of {@link
   * ModePageSettings#DEFAULT}.
   */
  private static final ImmutableSortedMap<Integer, byte[]> PAGES =
      ImmutableSortedMap.<Integer, byte[]>naturalOrder()
          .put(0x01, page(0x01, 10, 0xc0)) // Errors are repaired as they are found.
          .put(0x08, page(0x08, 18, 0x04)) // Writes are cached.
          // One task set per nexus, no saved logs, unrestricted reordering, TASK ABORTED status,
          // and a busy timeout of 25 s.
          .put(CONTROL, page(CONTROL, 10, 0x22, 0x10, 0x00, 0x40, 0, 0, 0, 250))
          .put(0x1c, page(0x1c, 10, 0x08)) // No exceptions are reported.
          .build();

  private ModePages() {}

  private static byte[] page(int code, int length, int... content) {
    byte[] page = new byte[2 + length];
    page[0] = (byte) (code == CONTROL ? code | SAVEABLE : code);
    page[1] = (byte) length;
    for (int i = 0; i < content.length; i++) {
      page[2 + i] = (byte) content[i];
    }
    return page;
  }

  /**
   * Returns the bytes of one page or of all pages.
   *
   * @throws CheckCondition if there is no such page
   */
  static List<byte[]> read(int code, int subpage, ModePageSettings settings) throws CheckCondition {
    if (subpage != 0 && subpage != 0xff) {
      throw new CheckCondition(Sense.invalidCdbField(3));
    }
    Collection<Integer> codes = code == ALL ? PAGES.keySet() : List.of(code);
    if (!PAGES.keySet().containsAll(codes)) {
      throw new CheckCondition(Sense.invalidCdbField(2, 5));
    }
    return codes.stream().map(one -> page(one, settings)).toList();
  }

  private static byte[] page(int code, ModePageSettings settings) {
    byte[] page = requireNonNull(PAGES.get(code)).clone();
    if (code == CONTROL) {
      page[D_SENSE_OFFSET] |= (byte) (settings.descriptorSense() ? DESCRIPTOR_SENSE : 0);
      page[SWP_OFFSET] |= (byte) (settings.writeProtected() ? SOFTWARE_WRITE_PROTECT : 0);
    }
    return page;
  }

  /**
   * Returns a bit mask for each page. A bit is set in the mask if initiators can change that bit of
   * the page.
   */
  static List<byte[]> changeable(int code, int subpage) throws CheckCondition {
    List<byte[]> unset = read(code, subpage, new ModePageSettings(false, false));
    List<byte[]> set = read(code, subpage, new ModePageSettings(true, true));
    for (int i = 0; i < unset.size(); i++) {
      for (int at = 2; at < unset.get(i).length; at++) {
        set.get(i)[at] ^= unset.get(i)[at];
      }
    }
    return set;
  }

  /**
   * Parses the pages of a MODE SELECT and returns the new settings.
   *
   * @param list the pages, from the buffer's position to its limit
   * @param current the current settings
   * @throws CheckCondition if the pages are truncated, or would change a value that is not
   *     changeable
   */
  static ModePageSettings applyModeSelect(ByteBuffer list, ModePageSettings current)
      throws CheckCondition {
    ModePageSettings settings = current;
    while (list.hasRemaining()) {
      int start = list.position();
      int code = Byte.toUnsignedInt(list.get(start)) & ~SAVEABLE;
      byte[] template = (code & HAS_SUBPAGE) != 0 ? null : PAGES.get(code);
      if (template == null) {
        throw new CheckCondition(Sense.invalidParameterField(start));
      }
      if (list.remaining() > 1 && list.get(start + 1) != template[1]) {
        throw new CheckCondition(Sense.invalidParameterField(start + 1));
      }
      if (list.remaining() < template.length) {
        throw new CheckCondition(Sense.LENGTH_ERROR);
      }
      byte[] requested = new byte[template.length];
      list.get(requested);
      requested[0] = template[0];
      if (code == CONTROL) {
        settings =
            new ModePageSettings(
                (requested[D_SENSE_OFFSET] & DESCRIPTOR_SENSE) != 0,
                (requested[SWP_OFFSET] & SOFTWARE_WRITE_PROTECT) != 0);
      }
      int mismatchOffset = Arrays.mismatch(requested, page(code, settings));
      if (mismatchOffset >= 0) {
        throw new CheckCondition(Sense.invalidParameterField(start + mismatchOffset));
      }
    }
    return settings;
  }
}
