package io.mirrorctl.iscsi;

import io.mirrorctl.iscsi.IscsiTargetLookup.Offer;
import io.mirrorctl.iscsi.TextKeyValueCodec.TextInput;
import io.mirrorctl.iscsi.TextKeyValueCodec.TextOutput;
import io.mirrorctl.scsi.protocol.InitiatorPort;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.OptionalInt;
import java.util.function.IntUnaryOperator;

/**
 * Negotiates the operational parameters of a login. Each parameter has its RFC default until
 * another value is negotiated.
 */
final class IscsiOperationalParameters {
  static final String REJECT = "Reject";
  static final String NOT_UNDERSTOOD = "NotUnderstood";

  /** The login key with which each side declares how many data bytes it accepts in one PDU. */
  static final String MAX_SEGMENT_KEY = "MaxRecvDataSegmentLength";

  /**
   * The default limit on data bytes in one PDU. The default applies to each side until that side
   * declares its own limit.
   */
  static final int DEFAULT_SEGMENT_BYTES = 8192;

  /** The number of data bytes that this target accepts in one PDU. */
  static final int TARGET_SEGMENT_BYTES = 256 << 10;

  /**
   * The maximum amount of unsolicited data that this target accepts per command. The limit is low
   * enough that memory is always available for this data, no matter how many commands arrive
   * concurrently.
   */
  private static final int MAX_FIRST_BURST = SessionMemoryBudget.SMALL_BUFFER_BYTES;

  private static final int MIN_BYTES = 512;
  private static final int MAX_BYTES = (1 << 24) - 1;
  private static final int MAX_SECONDS = 3600;

  private boolean headerDigest;
  private boolean dataDigest;
  private int segmentToInitiator = DEFAULT_SEGMENT_BYTES;
  private int segmentToTarget = DEFAULT_SEGMENT_BYTES;
  private int maxBurst = 256 << 10;
  private int firstBurst = 64 << 10;
  private boolean initialR2t = true;
  private boolean immediateData = true;
  private int time2Wait = 2;

  /**
   * Processes the initiator's offers and declarations and writes the responses. The first call also
   * declares the maximum number of data bytes that the target accepts in one PDU.
   */
  void negotiate(Map<String, String> keys, TextOutput out) throws TextInput.MalformedException {
    String segment = keys.remove(MAX_SEGMENT_KEY);
    if (segment != null) {
      segmentToInitiator = parseSegmentLength(segment);
    }
    String burst = keys.remove("MaxBurstLength");
    if (burst != null) { // Handle this key first, because FirstBurstLength must not exceed it.
      out.put("MaxBurstLength", negotiateKey("MaxBurstLength", burst));
    }
    keys.forEach((key, value) -> out.put(key, negotiateKey(key, value)));
    if (segmentToTarget != TARGET_SEGMENT_BYTES) {
      segmentToTarget = TARGET_SEGMENT_BYTES;
      out.put(MAX_SEGMENT_KEY, Integer.toString(TARGET_SEGMENT_BYTES));
    }
  }

  /** Parses a declared MaxRecvDataSegmentLength. A declaration gets no response. */
  static int parseSegmentLength(String value) throws TextInput.MalformedException {
    OptionalInt bytes = TextKeyValueCodec.parseNumber(value, MIN_BYTES, MAX_BYTES);
    return bytes.orElseThrow(
        () -> new TextInput.MalformedException("invalid value for " + MAX_SEGMENT_KEY));
  }

  /**
   * Returns the response to a key that arrives before the operational stage of the login. A known
   * key gets the response {@code Reject}, but the initiator may offer the key again later.
   */
  static String outOfStageResponse(String key, String value) {
    String answer = new IscsiOperationalParameters().negotiateKey(key, value);
    return answer.equals(NOT_UNDERSTOOD) ? NOT_UNDERSTOOD : REJECT;
  }

  private String negotiateKey(String key, String value) {
    return switch (key) {
      case "HeaderDigest" -> {
        String chosen = chooseDigest(value);
        headerDigest = chosen.equals("CRC32C");
        yield chosen;
      }
      case "DataDigest" -> {
        String chosen = chooseDigest(value);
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
          negotiateNumber(value, MIN_BYTES, MAX_BYTES, offered -> maxBurst = offered);
      case "FirstBurstLength" ->
          negotiateNumber(
              value,
              MIN_BYTES,
              MAX_BYTES,
              offered -> firstBurst = Math.min(Math.min(offered, maxBurst), MAX_FIRST_BURST));
      case "MaxConnections", "MaxOutstandingR2T" -> negotiateNumber(value, 1, 65_535, _ -> 1);
      case "DefaultTime2Wait" ->
          negotiateNumber(value, 0, MAX_SECONDS, offered -> time2Wait = offered);
      case "DefaultTime2Retain" -> negotiateNumber(value, 0, MAX_SECONDS, _ -> 0);
      case "ErrorRecoveryLevel" -> negotiateNumber(value, 0, 2, _ -> 0);
      case "iSCSIProtocolLevel" -> negotiateNumber(value, 0, 31, offered -> Math.min(offered, 1));
      case "TaskReporting" ->
          TextKeyValueCodec.parseList(value).contains("RFC3720") ? "RFC3720" : REJECT;
      case "IFMarkInt", "OFMarkInt", MAX_SEGMENT_KEY -> REJECT;
      case "AuthMethod", "CHAP_A", "CHAP_I", "CHAP_C", "CHAP_N", "CHAP_R" -> REJECT;
      case "SendTargets", "TargetAddress", "TargetAlias", "TargetPortalGroupTag" -> REJECT;
      default -> NOT_UNDERSTOOD;
    };
  }

  private static String chooseDigest(String choices) {
    return TextKeyValueCodec.parseList(choices).stream()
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

  private static String negotiateNumber(String offered, int min, int max, IntUnaryOperator choose) {
    OptionalInt number = TextKeyValueCodec.parseNumber(offered, min, max);
    return number.isEmpty() ? REJECT : Integer.toString(choose.applyAsInt(number.getAsInt()));
  }

  LoginParameters toLoginParameters(InitiatorPort initiator, int cid, Optional<Offer> offer) {
    return new LoginParameters(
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
