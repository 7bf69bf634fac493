package io.mirrorctl.core.array.internal.integrity;

import io.mirrorctl.core.array.internal.io.IoLayer;
import io.mirrorctl.core.array.internal.io.ReadMemberSelector;
import io.mirrorctl.core.array.internal.io.ReadRepair;
import io.mirrorctl.core.array.internal.membership.ArrayContext;
import io.mirrorctl.core.array.internal.membership.MemberIoQuiesceGate;
import io.mirrorctl.core.array.internal.membership.MemberSetManager;
import io.mirrorctl.core.array.internal.membership.MembershipLayer;
import io.mirrorctl.core.array.internal.metadata.MetadataLayer;
import io.mirrorctl.core.bitmap.WriteIntentBitmap;
import java.util.Optional;
import java.util.function.Supplier;

/** The components that maintain and verify an array's checksums. */
public record IntegrityLayer(
    ArrayChecksumManager checksums,
    ChecksumIoInterceptor interceptor,
    MemberRangeBuffers.Reader copyReader) {

  /**
   * Creates the layer, and registers it with the lower layers so that it takes part in read repairs
   * and bitmap flushes, and learns which ranges other nodes copy.
   */
  public static IntegrityLayer create(
      ArrayContext context,
      MembershipLayer membership,
      IoLayer io,
      MetadataLayer metadata,
      ReadRepair repair) {
    MemberSetManager members = membership.members();
    MemberIoQuiesceGate gate = membership.gate();
    var copyReader = new MemberRangeBuffers.Reader(members, gate, repair, context.env().io());
    var damageStorage =
        new DamageRecordStorage(
            context.uuid(),
            members,
            gate,
            io.writes(),
            metadata.identityMonitor(),
            metadata.areas()::damageArea);
    var subsystems =
        new ChecksumSubsystemFactory(
            context.access(),
            context.uuid(),
            members,
            gate,
            io.writes(),
            metadata.bitmap(),
            metadata.storage(),
            metadata.identityMonitor(),
            context.cluster(),
            context.env(),
            copyReader);
    var checksums =
        new ArrayChecksumManager(context, membership, io, metadata, damageStorage, subsystems);

    io.suspended().onChange(checksums.damage()::windowsChanged);
    repair.setVerifier(() -> checksums.subsystem().map(ChecksumSubsystem::verifier));
    metadata.storage().setPreFlushTask(checksums::writeMarks);
    return new IntegrityLayer(
        checksums, new ChecksumIoInterceptor(context.cluster(), checksums), copyReader);
  }

  /** Creates the hooks that record and verify checksums for client requests. */
  public IoLayer.Hooks createHooks(
      ArrayContext context,
      MembershipLayer membership,
      IoLayer io,
      WriteIntentBitmap bitmap,
      ReadMemberSelector readSelector) {
    MemberSetManager members = membership.members();
    boolean isShared = context.cluster().isShared();
    Supplier<Optional<ChecksumSubsystem>> unshared =
        isShared ? Optional::empty : checksums::subsystem;
    var verifier = new ChecksumReadVerifier(io.rangeLock(), context.cluster(), checksums);
    var corruptionDetector =
        new TransientCorruptionDetector(unshared, verifier, checksums.corruptionReporter());
    return new IoLayer.Hooks(
        interceptor,
        verifier,
        new OnDemandBlockReconciler(
            unshared, checksums.reconciler(), members, readSelector, io.rangeLock(), bitmap),
        corruptionDetector,
        new SoleWriterReadProof(checksums),
        new HoleVerifyingExtentReader(
            members, membership.gate(), checksums::subsystem, checksums.damage(), isShared),
        range -> {
          corruptionDetector.recordWrite(range);
          checksums.damage().rewritten(range);
        });
  }
}
