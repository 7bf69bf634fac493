package io.mirrorctl.iscsi;

import io.mirrorctl.scsi.protocol.InitiatorPort;
import java.util.Optional;

/**
 * What a login has agreed on.
 *
 * @param initiator the port that has logged in, authenticated if the target requires that
 * @param target that of a normal session; empty for discovery
 * @param group tag of the portal group by which it came; 0 for discovery
 * @param headerDigest whether CRC32C follows each header, from the first request after the login
 * @param dataDigest whether CRC32C follows all data
 * @param segmentToInitiator bytes of data that the initiator takes in one PDU
 * @param segmentToTarget bytes of data that we take in one PDU
 * @param maxBurst bytes that one R2T may ask for, and one sequence of Data-In has
 * @param firstBurst bytes that come unasked, immediate ones included
 * @param initialR2t whether only immediate data comes unasked
 * @param time2Wait seconds before an initiator comes back after its connection broke
 */
record Agreed(
    InitiatorPort initiator,
    int cid,
    Optional<String> target,
    int group,
    boolean headerDigest,
    boolean dataDigest,
    int segmentToInitiator,
    int segmentToTarget,
    int maxBurst,
    int firstBurst,
    boolean initialR2t,
    boolean immediateData,
    int time2Wait) {

  boolean isDiscovery() {
    return target.isEmpty();
  }
}
