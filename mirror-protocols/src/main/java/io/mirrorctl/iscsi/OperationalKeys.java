package io.mirrorctl.iscsi;

import io.mirrorctl.iscsi.Targets.Offer;
import io.mirrorctl.iscsi.TextValues.TextInput;
import io.mirrorctl.iscsi.TextValues.TextOutput;
import io.mirrorctl.scsi.protocol.InitiatorPort;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.OptionalInt;
import java.util.function.IntUnaryOperator;

/** The operational parameters of a login: those of the RFC until others are agreed on. */
final class OperationalKeys {
  static final String REJECT = "Reject";
  static final String NOT_UNDERSTOOD = "NotUnderstood";

  /** What either side takes in one PDU: each says its own. */
  static final String SEGMENT = "MaxRecvDataSegmentLength";

  /** Bytes of data that either side takes in one PDU, until it says otherwise. */
  static final int DEFAULT_SEGMENT = 8192;

  /** What we take in one PDU. */
  static final int OUR_SEGMENT = 256 << 10;

  /** What we take unasked: so little always has room, however many commands come at once. */
  private static final int OUR_FIRST_BURST = DataMemory.LITTLE;

  private static final int LEAST_BYTES = 512;
  private static final int MOST_BYTES = (1 << 24) - 1;
  private static final int MOST_SECONDS = 3600;

  private boolean headerDigest;
  private boolean dataDigest;
  private int segmentToInitiator = DEFAULT_SEGMENT;
  private int segmentToTarget = DEFAULT_SEGMENT;
  private int maxBurst = 256 << 10;
  private int firstBurst = 64 << 10;
  private boolean initialR2t = true;
  private boolean immediateData = true;
  private int time2Wait = 2;

  /** Takes what an initiator offers or declares; answers, and declares the first time. */
  void take(Map<String, String> keys, TextOutput out) throws TextInput.Malformed {
    String segment = keys.remove(SEGMENT);
    if (segment != null) {
      segmentToInitiator = segment(segment);
    }
    String burst = keys.remove("MaxBurstLength");
    if (burst != null) { // first, as the first burst may not be longer
      out.put("MaxBurstLength", answer("MaxBurstLength", burst));
    }
    keys.forEach((key, value) -> out.put(key, answer(key, value)));
    if (segmentToTarget != OUR_SEGMENT) {
      segmentToTarget = OUR_SEGMENT;
      out.put(SEGMENT, Integer.toString(OUR_SEGMENT));
    }
  }

  /** Bytes that a side says it takes in one PDU: it says so, and hears nothing of it. */
  static int segment(String value) throws TextInput.Malformed {
    OptionalInt bytes = TextValues.number(value, LEAST_BYTES, MOST_BYTES);
    return bytes.orElseThrow(() -> new TextInput.Malformed("a wrong " + SEGMENT));
  }

  /** Answers a key of a stage before this one: what is known may come again. */
  static String early(String key, String value) {
    String answer = new OperationalKeys().answer(key, value);
    return answer.equals(NOT_UNDERSTOOD) ? NOT_UNDERSTOOD : REJECT;
  }

  private String answer(String key, String value) {
    return switch (key) {
      case "HeaderDigest" -> {
        String chosen = digest(value);
        headerDigest = chosen.equals("CRC32C");
        yield chosen;
      }
      case "DataDigest" -> {
        String chosen = digest(value);
        dataDigest = chosen.equals("CRC32C");
        yield chosen;
      }
      case "InitialR2T" -> {
        initialR2t = !value.equals("No");
        yield yesOrNo(value, initialR2t);
      }
      case "ImmediateData" -> {
        immediateData = !value.equals("No");
        yield yesOrNo(value, immediateData);
      }
      case "DataPDUInOrder", "DataSequenceInOrder" -> yesOrNo(value, true);
      case "IFMarker", "OFMarker" -> yesOrNo(value, false);
      case "MaxBurstLength" ->
          number(value, LEAST_BYTES, MOST_BYTES, offered -> maxBurst = offered);
      case "FirstBurstLength" ->
          number(
              value,
              LEAST_BYTES,
              MOST_BYTES,
              offered -> firstBurst = Math.min(Math.min(offered, maxBurst), OUR_FIRST_BURST));
      case "MaxConnections", "MaxOutstandingR2T" -> number(value, 1, 65_535, _ -> 1);
      case "DefaultTime2Wait" -> number(value, 0, MOST_SECONDS, offered -> time2Wait = offered);
      case "DefaultTime2Retain" -> number(value, 0, MOST_SECONDS, _ -> 0);
      case "ErrorRecoveryLevel" -> number(value, 0, 2, _ -> 0);
      case "iSCSIProtocolLevel" -> number(value, 0, 31, offered -> Math.min(offered, 1));
      case "TaskReporting" -> TextValues.list(value).contains("RFC3720") ? "RFC3720" : REJECT;
      case "IFMarkInt", "OFMarkInt", SEGMENT -> REJECT;
      case "AuthMethod", "CHAP_A", "CHAP_I", "CHAP_C", "CHAP_N", "CHAP_R" -> REJECT;
      case "SendTargets", "TargetAddress", "TargetAlias", "TargetPortalGroupTag" -> REJECT;
      default -> NOT_UNDERSTOOD;
    };
  }

  private static String digest(String choices) {
    return TextValues.list(choices).stream()
        .filter(List.of("None", "CRC32C")::contains)
        .findFirst()
        .orElse(REJECT);
  }

  private static String yesOrNo(String offered, boolean chosen) {
    if (!offered.equals("Yes") && !offered.equals("No")) {
      return REJECT;
    }
    return chosen ? "Yes" : "No";
  }

  private static String number(String offered, int least, int most, IntUnaryOperator choose) {
    OptionalInt number = TextValues.number(offered, least, most);
    return number.isEmpty() ? REJECT : Integer.toString(choose.applyAsInt(number.getAsInt()));
  }

  Agreed agreed(InitiatorPort initiator, int cid, Optional<Offer> offer) {
    return new Agreed(
        initiator,
        cid,
        offer.map(Offer::target),
        offer.map(Offer::group).orElse(0),
        headerDigest,
        dataDigest,
        segmentToInitiator,
        segmentToTarget,
        maxBurst,
        Math.min(firstBurst, maxBurst),
        initialR2t,
        immediateData,
        time2Wait);
  }
}
