package io.mirrorctl.volume;

import io.mirrorctl.core.array.ArrayException;
import io.mirrorctl.core.array.MirrorArray;
import io.mirrorctl.core.env.ByteSize;
import io.mirrorctl.core.pool.PoolFile;
import io.mirrorctl.core.readd.DiskFailureCause;
import io.mirrorctl.volume.lifecycle.NamesakeRule;
import io.mirrorctl.volume.replacement.MemberReplacer;
import io.mirrorctl.volume.replacement.ReplacedFileRule;
import io.mirrorctl.volume.replacement.ReplacementRules;
import io.mirrorctl.volume.replacement.TrashCollector;
import io.mirrorctl.volume.state.MemberView;
import io.mirrorctl.volume.state.PoolListings;
import io.mirrorctl.volume.state.RunningVolume;
import io.mirrorctl.volume.state.VolumeContext;
import io.mirrorctl.volume.state.VolumeFile;
import io.mirrorctl.volume.state.VolumeOrigin;
import io.mirrorctl.volume.state.VolumeRecord;
import io.mirrorctl.volume.state.VolumeRecord.Reason;
import io.mirrorctl.volume.state.VolumeRecord.State;
import io.mirrorctl.volume.state.VolumeRecord.Trash;
import io.mirrorctl.volume.state.VolumeRecords;
import io.mirrorctl.volume.state.VolumeReport;
import io.mirrorctl.volume.state.VolumeReport.StrayFile;
import io.mirrorctl.volume.state.VolumeReport.StrayKind;
import io.mirrorctl.volume.state.VolumeReport.Wait;
import io.mirrorctl.volume.state.VolumeReport.WaitKind;
import java.util.ArrayList;
import java.util.List;
import java.util.Optional;
import java.util.Set;

/** Computes the {@link VolumeReport} from what this node has in memory. */
record VolumeReporter(
    VolumeContext context,
    MemberReplacer replacer,
    TrashCollector collector,
    VolumeReconciler reconciler) {

  VolumeReport report() {
    Set<VolumeFile> claimed = context.pools().claimedWhenListed();
    PoolListings pools = context.pools().cached();
    VolumeRecords.View current = context.records().cached();
    claimed.addAll(context.pools().claimedWhenListed());
    claimed.addAll(current.claimedFiles());
    List<VolumeFile> unclaimed =
        context.records().isLoaded()
            ? pools.files().filter(file -> !claimed.contains(file)).toList()
            : List.of();
    List<StrayFile> strays = new ArrayList<>();
    for (VolumeFile file : unclaimed) {
      strays.add(stray(file, StrayKind.UNCLAIMED, "no volume lists it", pools));
    }
    List<VolumeReport.Volume> volumes = new ArrayList<>();
    for (VolumeRecord record : current.all()) {
      if (record.exists()) {
        volumes.add(volume(record, waits(record, unclaimed, pools, current), pools));
      }
      for (Trash entry : record.trash()) {
        stray(entry, pools).filter(file -> !strays.contains(file)).ifPresent(strays::add);
      }
    }
    return new VolumeReport(pools.all(), volumes, strays);
  }

  private VolumeReport.Volume volume(VolumeRecord record, List<Wait> waits, PoolListings pools) {
    Optional<MirrorArray> array = context.host().running(record.uuid()).map(RunningVolume::array);
    Optional<String> claim =
        context.records().origins().getOrDefault(record.uuid(), VolumeOrigin.NONE).claim();
    if (array.isEmpty()) {
      return new VolumeReport.Volume(record, waits, claim);
    }
    MemberView members = MemberView.of(array.get());
    boolean flawed =
        ReplacedFileRule.hasFlaws(array.get())
            || members.failures().containsValue(DiskFailureCause.SOURCE_ERRORS);
    boolean mayRetry = !flawed && array.get().reAdd().isActive();
    return new VolumeReport.Volume(
        record,
        waits,
        mayRetry ? replacer.awaitingRetry(record, members, pools) : List.of(),
        flawed,
        claim);
  }

  private Optional<StrayFile> stray(Trash entry, PoolListings pools) {
    VolumeFile file = entry.file();
    if (context.host().isReplaced(file.pool())
        || (pools.usable(file.pool()).isPresent() && pools.listed(file).isEmpty())) {
      return Optional.empty();
    }
    String pending = entry.reason() == Reason.REPLACED ? "it was replaced" : "it was deleted";
    return Optional.of(
        collector
            .whyKept(entry)
            .map(reason -> stray(file, StrayKind.KEPT, reason, pools))
            .orElseGet(() -> stray(file, StrayKind.PENDING_REMOVAL, pending, pools)));
  }

  private static StrayFile stray(
      VolumeFile file, StrayKind kind, String reason, PoolListings pools) {
    long size = pools.listed(file).map(PoolFile::sizeBytes).orElse(0L);
    return new StrayFile(pools.label(file.pool()), file, size, kind, reason);
  }

  private List<Wait> waits(
      VolumeRecord record,
      List<VolumeFile> unclaimed,
      PoolListings pools,
      VolumeRecords.View current) {
    List<Wait> waits = new ArrayList<>();
    for (VolumeFile file : NamesakeRule.namesakes(record.name(), record.uuid(), unclaimed)) {
      waits.add(
          Wait.of(
              WaitKind.UNCLAIMED_NAMESAKE,
              file,
              "an unclaimed file of another array has its name"));
    }
    boolean isIdle = !context.records().isBusy(record);
    if (record.state() == State.CREATING) {
      for (VolumeFile file : record.memberFiles()) {
        if (isIdle && pools.usable(file.pool()).isEmpty()) {
          waits.add(
              Wait.of(
                  WaitKind.CREATE_INTERRUPTED, file, pools.label(file.pool()) + " is unavailable"));
        }
      }
      return waits;
    }
    Optional<MirrorArray> array = context.host().running(record.uuid()).map(RunningVolume::array);
    if (array.isPresent() && !array.get().isReadOnly()) {
      ReplacementRules rules = replacer.rules(MemberView.of(array.get()));
      waits.addAll(rules.waits(record));
      for (VolumeFile old : rules.due(record)) {
        try {
          var _ = replacer.choosePool(record, old, array.get(), pools, current);
          waits.add(
              Wait.of(WaitKind.REPLACEMENT_QUEUED, old, "its replacement waits for its turn"));
        } catch (ArrayException e) {
          waits.add(Wait.of(WaitKind.NO_ELIGIBLE_POOL, old, String.valueOf(e.getMessage())));
        }
      }
      if (isIdle && record.sizeBytes() > rules.members().sizeBytes()) {
        String detail =
            "the grow to %s is unfinished".formatted(ByteSize.format(record.sizeBytes()));
        waits.add(new Wait(WaitKind.GROW_INTERRUPTED, Optional.empty(), Optional.empty(), detail));
      }
    }
    reconciler
        .failure(record)
        .ifPresent(text ->
            waits.add(new Wait(WaitKind.STEP_FAILED, Optional.empty(), Optional.empty(), text)));
    return waits;
  }
}
