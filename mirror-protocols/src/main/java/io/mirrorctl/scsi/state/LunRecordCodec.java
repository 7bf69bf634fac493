package io.mirrorctl.scsi.state;

import com.google.common.collect.ImmutableMap;
import com.google.common.collect.ImmutableSet;
import io.mirrorctl.core.env.TextRecordReader;
import io.mirrorctl.scsi.protocol.InitiatorPort;
import io.mirrorctl.scsi.protocol.TargetPort;
import io.mirrorctl.scsi.state.LunRecord.Cause;
import io.mirrorctl.scsi.state.LunRecord.Change;
import io.mirrorctl.scsi.state.Reservations.Reservation;
import java.io.IOException;
import java.util.HexFormat;
import java.util.List;
import java.util.Optional;

/**
 * The encoder and decoder for a unit's record as lines of text; see docs/reference/formats.md.
 * Equal records have equal texts. The decoder rejects any text that the encoder would not produce,
 * so decoding never loses information.
 */
public final class LunRecordCodec {
  private static final int VERSION = 1;
  private static final String KIND = "mirrorctl-lun";

  private static final String MODES = "modes";
  private static final String SAVED_MODES = "saved-modes";
  private static final String SANITIZING = "sanitizing";
  private static final String GENERATION = "generation";
  private static final String REGISTRATION = "registration";
  private static final String RESERVATION = "reservation";
  private static final String RESERVED = "reserved";
  private static final String PREVENTING = "preventing";
  private static final String EJECTED = "ejected";
  private static final String PREFERRED = "preferred";
  private static final String MASTER = "master";
  private static final String CHANGE = "change";

  private static final String ALL = "all";
  private static final String NOBODY = "nobody";

  private LunRecordCodec() {}

  public static String encode(LunRecord record) {
    var text = new TextRecordReader.Writer(KIND, VERSION);
    text.line("version", record.version());
    text.line("identity", hex(record.identity()));
    text.line(MODES, words(record.modes()));
    text.line(SAVED_MODES, words(record.savedModes()));
    record.sanitizing().ifPresent(one -> text.line(SANITIZING, words(one)));
    Reservations reservations = record.reservations();
    text.line(GENERATION, Integer.toUnsignedString(reservations.generation()));
    reservations.keys().forEach((who, key) -> text.line(REGISTRATION, hex(key), words(who)));
    reservations
        .held()
        .ifPresent(held ->
            text.line(
                RESERVATION,
                held.type().code(),
                held.holder().map(LunRecordCodec::words).orElse(ALL)));
    VolatileLunState holds = record.volatileState();
    holds.reserved().ifPresent(who -> text.line(RESERVED, words(who)));
    holds.preventing().forEach(who -> text.line(PREVENTING, words(who)));
    holds.ejected().ifPresent(who -> text.line(EJECTED, words(who)));
    LunMasterAssignment roles = record.roles();
    roles.preferred().ifPresent(group -> text.line(PREFERRED, group));
    roles.master().ifPresent(who -> text.line(MASTER, who.group(), hex(who.head())));
    Change change = record.change();
    text.line(
        CHANGE, change.cause(), change.originator().map(LunRecordCodec::words).orElse(NOBODY));
    return text.toString();
  }

  private static String words(ModePageSettings modes) {
    return "%s %s".formatted(modes.descriptorSense(), modes.writeProtected());
  }

  private static String words(SanitizeState one) {
    return "%d %s %s %d %s %d %d %s"
        .formatted(
            one.action(),
            one.unrestrictedExit(),
            one.invert(),
            one.passes(),
            one.pattern(),
            one.blocks(),
            one.wipedBlocks(),
            one.failed());
  }

  private static String words(Registrant who) {
    return "%s %s %s %d"
        .formatted(
            escape(who.initiator().name()),
            hex(who.initiator().isid()),
            escape(who.port().target()),
            who.port().group());
  }

  private static String words(NexusSession who) {
    return "%s %d %s".formatted(hex(who.head()), who.number(), words(who.registrant()));
  }

  private static String hex(long number) {
    return HexFormat.of().toHexDigits(number);
  }

  /**
   * Encodes a name as a single word. Characters that could be mistaken for a word boundary are
   * escaped as {@code %} followed by four hexadecimal digits.
   */
  private static String escape(String name) {
    var word = new StringBuilder();
    for (int i = 0; i < name.length(); i++) {
      char c = name.charAt(i);
      if (c <= ' ' || c == '%' || c >= 0x7f) {
        word.append('%').append(HexFormat.of().toHexDigits(c));
      } else {
        word.append(c);
      }
    }
    return word.toString();
  }

  /**
   * Decodes the output of {@link #encode}.
   *
   * @throws IOException if the text is anything else; the message does not say where the text is
   *     stored
   */
  public static LunRecord decode(String text) throws IOException {
    LunRecord record;
    try {
      record = TextRecordReader.read(text, KIND, VERSION, LunRecordCodec::record);
    } catch (IllegalArgumentException e) {
      throw new IOException(e.getMessage(), e);
    }
    if (!encode(record).equals(text)) {
      throw new IOException("the record is not in the format that this program writes");
    }
    return record;
  }

  private static LunRecord record(TextRecordReader lines) {
    return new LunRecord(
        Long.parseLong(lines.value("version")),
        hex(lines.value("identity")),
        modes(lines, MODES),
        modes(lines, SAVED_MODES),
        lines.optional(SANITIZING, 8, LunRecordCodec::sanitizing),
        reservations(lines),
        new VolatileLunState(
            lines.optional(RESERVED, 6, LunRecordCodec::session),
            ImmutableSet.copyOf(lines.all(PREVENTING, 6, LunRecordCodec::session)),
            lines.optional(EJECTED, 6, LunRecordCodec::session)),
        new LunMasterAssignment(
            lines.optional(PREFERRED, 1, words -> Integer.valueOf(words.getFirst())),
            lines.optional(MASTER, 2, LunRecordCodec::master)),
        change(lines));
  }

  private static ModePageSettings modes(TextRecordReader lines, String key) {
    List<String> words = lines.words(key, 2);
    return new ModePageSettings(flag(words.get(0)), flag(words.get(1)));
  }

  private static SanitizeState sanitizing(List<String> words) {
    return new SanitizeState(
        Integer.parseInt(words.get(0)),
        flag(words.get(1)),
        flag(words.get(2)),
        Integer.parseInt(words.get(3)),
        words.get(4),
        Long.parseLong(words.get(5)),
        Long.parseLong(words.get(6)),
        flag(words.get(7)));
  }

  private static Reservations reservations(TextRecordReader lines) {
    int generation = Integer.parseUnsignedInt(lines.value(GENERATION));
    var keys = ImmutableMap.<Registrant, Long>builder();
    for (List<String> words : lines.all(REGISTRATION, 5, words -> words)) {
      keys.put(registrant(words.subList(1, 5)), hex(words.getFirst()));
    }
    return new Reservations(
        generation,
        keys.buildOrThrow(),
        lines.nextKeyIs(RESERVATION) ? Optional.of(held(lines)) : Optional.empty());
  }

  private static Reservation held(TextRecordReader lines) {
    List<String> words = lines.words(RESERVATION);
    ReservationType type = ReservationType.of(Integer.parseInt(words.getFirst()));
    if (type == null) {
      throw new IllegalArgumentException(
          "the record has a reservation of unknown type " + words.getFirst());
    }
    return new Reservation(
        type,
        words.size() == 2 && words.get(1).equals(ALL)
            ? Optional.empty()
            : Optional.of(registrant(lines.requireCount(5, words).subList(1, 5))));
  }

  private static LunMasterAssignment.Master master(List<String> words) {
    return new LunMasterAssignment.Master(Integer.parseInt(words.get(0)), hex(words.get(1)));
  }

  private static Change change(TextRecordReader lines) {
    List<String> words = lines.words(CHANGE);
    return new Change(
        Cause.valueOf(words.getFirst()),
        words.size() == 2 && words.get(1).equals(NOBODY)
            ? Optional.empty()
            : Optional.of(session(lines.requireCount(7, words).subList(1, 7))));
  }

  private static NexusSession session(List<String> words) {
    return new NexusSession(
        registrant(words.subList(2, 6)), hex(words.get(0)), Long.parseLong(words.get(1)));
  }

  private static Registrant registrant(List<String> words) {
    return new Registrant(
        new InitiatorPort(unescape(words.get(0)), hex(words.get(1))),
        new TargetPort(unescape(words.get(2)), Integer.parseInt(words.get(3))));
  }

  private static String unescape(String word) {
    var name = new StringBuilder();
    for (int i = 0; i < word.length(); i++) {
      char c = word.charAt(i);
      if (c == '%') {
        if (i + 4 >= word.length()) {
          throw new IllegalArgumentException("\"%s\" is cut off".formatted(word));
        }
        c = (char) HexFormat.fromHexDigits(word, i + 1, i + 5);
        i += 4;
      }
      name.append(c);
    }
    return name.toString();
  }

  private static long hex(String word) {
    return HexFormat.fromHexDigitsToLong(word);
  }

  private static boolean flag(String word) {
    // Any other invalid word is detected when the record is encoded again.
    return word.equals("true");
  }
}
