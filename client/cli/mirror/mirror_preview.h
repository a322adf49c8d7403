// What the mirror commands print in a dry run, and before they ask. The counts are those of the
// mirror's last contact with its source.
#ifndef VARVE_CLIENT_CLI_MIRROR_MIRROR_PREVIEW_H_
#define VARVE_CLIENT_CLI_MIRROR_MIRROR_PREVIEW_H_

#include "client/cli/mirror/mirror_actions.h"

namespace varve::cli {

// These name the topics that would become writable, with the records that their copy lacks.
Status PreviewPromotion(const GlobalOptions& global, const MirrorOptions& options,
                        const v1::Mirror& mirror);
Status PreviewMirrorDeletion(const GlobalOptions& global, const MirrorOptions& options,
                             const v1::Mirror& mirror);
Status PreviewMirrorAlteration(const GlobalOptions& global, const MirrorOptions& options,
                               const v1::Mirror& mirror);
// Names the losses that --accept-loss would accept.
Status PreviewResumption(const GlobalOptions& global, const MirrorOptions& options,
                         const v1::Mirror& mirror);

// What --force, --keep-topics and --accept-loss give up, for ConfirmNamedLoss.
Result<std::string> ForcedPromotionLoss(const MirrorOptions& options, const v1::Mirror& mirror);
Result<std::string> MirrorDeletionLoss(const MirrorOptions& options, const v1::Mirror& mirror);
Result<std::string> MirrorAlterationLoss(const MirrorOptions& options, const v1::Mirror& mirror);
Result<std::string> ResumptionLoss(const MirrorOptions& options, const v1::Mirror& mirror);

}  // namespace varve::cli

#endif  // VARVE_CLIENT_CLI_MIRROR_MIRROR_PREVIEW_H_
